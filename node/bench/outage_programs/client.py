"""`client.py URL append|follow|consume`: prints the data of each acknowledged or received event."""

import json
import sys
import time

import reckon  # type: ignore[import-not-found]

APPEND_PAUSE_SECONDS = 0.1


def show(data: object) -> None:
    print(json.dumps({"data": data}), flush=True)


def append(store: reckon.Client) -> None:
    while True:
        data = {"began": str(time.monotonic())}
        try:
            store.append("ticks", [reckon.NewEvent("Ticked", data)], expect="any")
            show(data)
        except reckon.ReckonError as error:
            print(error, file=sys.stderr)
        time.sleep(APPEND_PAUSE_SECONDS)


url, job = sys.argv[1:]
with reckon.connect(url) as store:
    if job == "append":
        append(store)
    elif job == "follow":
        for event in store.follow("ticks"):
            show(event.json())
    else:
        store.consume("python", lambda event: show(event.json()))
