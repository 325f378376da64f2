"""Compares two builds or configurations of Reckon. They run alternately, so that both meet the same machine."""

import statistics

from stores import Reckon


def print_row(options, row, measure, sides):
    """Measures both sides in each round. Prints their median rates, the median of the rounds' ratios, and its range."""
    rates = ([], [])
    for round_number in range(options.rounds):
        for side in (0, 1) if round_number % 2 else (1, 0):
            rates[side].append(measure(sides[side])["events_per_second"])
    ratios = [rate / baseline for rate, baseline in zip(*rates)]
    print(
        f"{row} reckon={statistics.median(rates[0]):.0f} baseline={statistics.median(rates[1]):.0f}"
        f" ratio={statistics.median(ratios):.2f} range={min(ratios):.2f}..{max(ratios):.2f}",
        flush=True,
    )


def print_row_of_new_stores(options, baseline, row, nodes, measure):
    """Starts an empty store for each measurement: the merges of one store would slow down the other."""

    def measure_new_store(side):
        with Reckon(side, nodes) as reckon:
            return measure(reckon)

    print_row(options, row, measure_new_store, (options, baseline))
