"""The window of a consumer against the cases that all packages share."""

import json
from copy import deepcopy
from pathlib import Path

import pytest
from google.protobuf.json_format import ParseDict

from reckon._core.window import Handling, Window, choose_key_window
from reckon.v1.subscription_pb2 import SubscriptionDefinition
from reckon.v1.subscriptions_pb2 import ConsumerOpened, Delivery, Park, Retry

SHARED = json.loads((Path(__file__).parents[2] / "consume-cases.json").read_text())


def describe(request):
    if request is None:
        return ["end"]
    if kind := request.demand.WhichOneof("kind"):
        return [f"{kind} {getattr(request.demand, kind)}"]
    settle = request.settle
    words = [" ".join(map(str, ["ack", *settle.ack]))] if settle.ack else []
    words += [f"retry {it.id}" for it in settle.retry] + [f"park {it.id}" for it in settle.park]
    words += [" ".join(map(str, ["extend", *settle.extend]))] if settle.extend else []
    return words + ["unhandled"] * settle.rest_is_unhandled


@pytest.mark.parametrize("case", SHARED["cases"], ids=lambda case: case["name"])
def test_window_passes_the_shared_cases(case):
    definition = ParseDict(SHARED["defaults"] | case["definition"], SubscriptionDefinition())
    words, deliveries, now_s = [], [None], 0
    handling = Handling(case["concurrency"], case.get("batchMax", 1), case.get("extendForMs", 600_000) / 1000)
    opened = ConsumerOpened(
        subscription={"definition": definition},
        can_extend=case.get("canExtend"),
        reports_updates=case.get("reportsUpdates"),
    )
    window = Window(opened, handling, lambda request: words.extend(describe(request)))
    for step in case["steps"]:
        given, _, expected = step.partition(">")
        match given.split():
            case ["wait", ms]:
                now_s += int(ms) / 1000
            case ["receive", *keys]:
                for key in keys:
                    deliveries.append(Delivery(id=len(deliveries), key=key[0], epoch=len(key) - 1, attempt=len(key)))
                    window.receive(deliveries[-1], now_s)
            case ["update", setting, value]:
                definition = ParseDict({setting: json.loads(value)}, deepcopy(definition))
                window.update(definition, now_s)
            case ["standby"]:
                window.answer_standby()
            case ["abandon", number]:
                window.abandon(deliveries[int(number)])
            case [result, number]:
                failure = {"ack": None, "retry": Retry(id=int(number)), "park": Park(id=int(number))}[result]
                window.finish(deliveries[int(number)], failure, now_s)
            case [method]:
                getattr(window, method)()
            case _:
                pytest.fail(f"unknown step: {step}")
        starts = window.advance(now_s)
        words.extend(f"cancel {first.id}" for first, _ in window.hung)
        window.hung.clear()
        for first in starts:
            words.append(" ".join(["start", *(str(it.id) for it in window.batch_of(first))]))
        assert ", ".join(words) == expected.strip(), step
        words.clear()
    assert window.needs_new_call == case["needsNewCall"]
    assert choose_key_window(definition, case["concurrency"]) == case["keyWindow"]
