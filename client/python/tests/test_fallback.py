import json
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import patch

import granary
from granary._decided import read_decision


def decision(outcome, **fields):
    return read_decision({"outcome": outcome, "version": 1, **fields})


RESULTS = {
    **{outcome: decision(outcome) for outcome in ("approve", "review", "decline")},
    "block": decision("block", stopped=True),
    "degraded": decision("approve", unavailable=["card"]),
    "unavailable": granary.Unavailable(""),
    "overloaded": granary.ResourceExhausted("", "KEY_OVERLOADED", {"entity": "device"}),
    "invalid": granary.InvalidArgument(""),
    "conflict": granary.AlreadyExists(""),
}


class Fallback(unittest.TestCase):
    def test_the_cases_of_all_clients(self):
        cases = json.loads(Path(__file__).parents[2].joinpath("testdata/fallback.json").read_text())
        for name, steps in cases.items():
            with self.subTest(name), patch("time.monotonic", return_value=0) as clock:
                fallback = granary.Fallback(100, max_keys=3)
                for step in steps:
                    clock.return_value += 3600 * step.get("waitHours", 0)
                    payment = {member: step[member] for member in ("id", "amount", "keys")}
                    try:
                        outcome = fallback.decide(RESULTS[step["result"]], **payment)
                    except granary.GranaryError:
                        outcome = "error"
                    self.assertEqual(outcome, step["want"], step)

    def test_an_amount_that_is_no_integer_is_declined(self):
        for amount in (None, " ", "x", 1.5, True, float("nan")):
            outcome = granary.Fallback(100).decide(RESULTS["unavailable"], id=1, amount=amount, keys={"card": "a"})
            self.assertEqual(outcome, "decline")

    def test_threads_share_one_allowance(self):
        fallback = granary.Fallback(100)

        def pay(id):
            return fallback.decide(RESULTS["unavailable"], id=id, amount=100, keys={"card": "a"})

        def yielding_clock():
            time.sleep(0.001)
            return 0

        with patch("granary._fallback.time", monotonic=yielding_clock), ThreadPoolExecutor(16) as threads:
            outcomes = list(threads.map(pay, range(64)))
        self.assertEqual((outcomes.count("approve"), outcomes.count("review")), (1, 2))
