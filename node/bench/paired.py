"""Compares stores, builds or configurations. They run alternately, so that all meet the same machine."""

import argparse
import statistics
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial

from stores import Reckon, Report

Measure = Callable[[], Report]


def alternate(rounds: int, sides: Sequence[Measure]) -> list[list[Report]]:
    """Returns the reports of each side. The order of the sides changes with each round."""
    reports: list[list[Report]] = [[] for _ in sides]
    for number in range(rounds):
        for side in range(len(sides))[:: 1 if number % 2 else -1]:
            reports[side].append(sides[side]())
    return reports


def describe(label: str, ours: Sequence[float], theirs: Sequence[float]) -> str:
    """Both medians, and the median and range of the rounds' ratios. The label precedes the second median."""
    ratios = [one / other for one, other in zip(ours, theirs, strict=True)]
    return (
        f"reckon={statistics.median(ours):.0f} {label}{statistics.median(theirs):.0f}"
        f" ratio={statistics.median(ratios):.2f} range={min(ratios):.2f}..{max(ratios):.2f}"
    )


def median_cost(reports: Sequence[Report], rate: str = "events_per_second", of: str = "busy_processors") -> float:
    """The processor time for each event or operation, in microseconds; by default that of the servers."""
    return float(statistics.median(1e6 * report[of] / report[rate] for report in reports))


def print_medians(row: str, reports: Sequence[Report]) -> None:
    """Prints a row that has no other side."""
    rate = statistics.median(report["events_per_second"] for report in reports)
    latency = statistics.median(report["latency_us"]["p50"] for report in reports)
    # A scan has no latency.
    p50 = f" p50_us={latency:.0f}" if latency else ""
    print(f"{row} reckon={rate:.0f}{p50} cpu_us={median_cost(reports):.1f}", flush=True)


def print_rates(row: str, label: str, sides: Sequence[list[Report]], rate: str = "events_per_second") -> None:
    """Prints the rates of two sides, and the processor time of their servers and clients for each event or operation."""
    rates = [[report[rate] for report in side] for side in sides]
    servers, clients = (
        ":".join(f"{median_cost(side, rate, of):.1f}" for side in sides)
        for of in ("busy_processors", "client_processors")
    )
    print(f"{row} {describe(label, *rates)} cpu_us={servers} client_cpu_us={clients}", flush=True)


def pair_up(
    row: str, rounds: int, builds: Sequence[Measure], others: Mapping[str, Measure]
) -> Iterator[tuple[str, str, list[list[Report]]]]:
    """Alternates one or two builds and other labelled sides. Yields the row, label and reports of each comparison."""
    reports = alternate(rounds, [*builds, *others.values()])
    if len(builds) > 1:
        yield row, "baseline=", reports[:2]
    for label, theirs in zip(others, reports[len(builds) :], strict=True):
        for name, ours in zip((row, f"{row} (baseline)"), reports[: len(builds)], strict=False):
            yield name, label, [ours, theirs]


def print_latencies(row: str, label: str, sides: Sequence[list[Report]]) -> None:
    medians = [[report["latency_us"]["p50"] for report in side] for side in sides]
    print(f"{row} p50 {describe(label, *medians)}", flush=True)


def print_row[Side](
    options: argparse.Namespace, row: str, measure: Callable[[Side], Report], sides: Sequence[Side]
) -> None:
    """Compares the first side with the second, its baseline."""
    print_rates(row, "baseline=", alternate(options.rounds, [partial(measure, side) for side in sides]))


def on_new_store(options: argparse.Namespace, nodes: int, measure: Callable[[Reckon], Report]) -> Report:
    """Starts an empty store for one measurement: the merges of a running store would slow down the other side."""
    with Reckon(options, nodes) as reckon:
        return measure(reckon)
