import threading
import time
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import patch

from mock_node import HANG, TestCase, refusal
from test_writes import OK, status

import granary

EVENT = granary.Event("a/b", "T")
STATE = {"json": {"n": 1}}
SHORT = 0.99  # below the second after which a silent node is left even without a hedge


def after(seconds, reply):
    time.sleep(seconds)
    return reply


def after_call_to(node, reply):
    def answer(_):
        while not node.calls and not node.stopped.wait(0.01):
            pass
        return after(0.2, reply)

    return answer


class Hedges(TestCase):
    def test_all_waiting_calls_leave_a_paused_node_and_later_ones_avoid_it(self):
        paused = self.node(HANG)
        client = self.client(paused, self.node(STATE))
        with ThreadPoolExecutor(4) as pool:
            self.assertEqual(list(pool.map(lambda _: client.get("a/b", timeout=SHORT), range(4))), [{"n": 1}] * 4)
        client.get("a/later")
        self.assertEqual({call.body["grain"] for call in paused.calls}, {"a/b"})

    def test_a_hedge_has_the_same_key_is_retried_and_its_error_counts_if_the_first_attempt_times_out(self):
        paused = self.node(HANG)
        other = self.node(refusal("unavailable", "NO_LEADER"), refusal("not_found", "UNKNOWN_APP"))
        self.failure(granary.NotFound, self.client(paused, other).app("a").send, "e", {}, timeout=3)
        keys = [call.headers["Idempotency-Key"] for call in paused.calls + other.calls]
        self.assertEqual(keys, keys[:1] * 3)

    def test_the_error_of_a_hedge_neither_ends_the_call_nor_moves_later_ones(self):
        for error in (refusal("unauthenticated", "BAD_TOKEN"), refusal("unimplemented", "")):
            other = self.node(error)
            client = self.client(self.node(after_call_to(other, STATE), STATE), other)
            self.assertEqual([client.get("a/b"), client.get("a/b")], [{"n": 1}] * 2)
            self.assertEqual(len(other.calls), 1)

    def test_an_event_that_a_hedge_refuses_fails_only_if_the_first_node_stays_silent(self):
        other = self.node({"results": [status(5, "UNKNOWN_KIND")]})
        slow = self.node(after_call_to(other, {"results": [OK]}))
        self.assertEqual(self.client(slow, other).publish(EVENT).seq, 1)
        self.failure(granary.NotFound, self.client(self.node(HANG), other).publish, EVENT, timeout=3)
        self.assertEqual(len(other.calls), 2)

    def test_a_publish_ends_when_its_two_attempts_have_stored_every_event(self):
        other = self.node({"results": [status(14, "NO_LEADER"), OK]}, HANG)
        slow = self.node(after_call_to(other, {"results": [OK, status(14, "NO_LEADER")]}))
        results = self.client(slow, other).publish_many([EVENT, EVENT], timeout=8)
        self.assertEqual([result.seq for result in results], [1, 1])
        self.assertTrue(all(call.body["events"] for call in slow.calls + other.calls))

    def test_a_slow_node_still_answers_after_its_hedge_has_failed(self):
        hedged = threading.Event()
        slow = self.node(lambda _: hedged.wait(60) and after(0.1, STATE))
        other = self.node(lambda _: hedged.set() or refusal("resource_exhausted", "OVERLOADED", "1000s"))
        self.assertEqual(self.client(slow, other).get("a/b"), {"n": 1})
        self.assertEqual((len(slow.calls), len(other.calls)), (1, 1))

    def test_a_node_that_answers_other_calls_gets_no_hedge(self):
        busy = self.node(lambda call: after(1.5 if call.body["grain"] == "a/slow" else 0.02, STATE))
        client = self.client(busy, other := self.node(STATE))
        with ThreadPoolExecutor(1) as pool:
            slow = pool.submit(client.get, "a/slow")
            while not slow.done():
                client.get("a/b")
        self.assertEqual((slow.result(), other.calls), ({"n": 1}, []))

    def test_sql_and_edits_of_lists_are_not_hedged_but_later_calls_move(self):
        for call in (
            lambda client: client.sql("SELECT 1", timeout=0.4),
            lambda client: client.app("a").edit_list("l", add=["k"], timeout=0.4),
            lambda client: client.app("a").replace_list("l", ["k"], timeout=0.4),
        ):
            paused, other = self.node(HANG), self.node(STATE)
            client = self.client(paused, other)
            self.failure(granary.DeadlineExceeded, call, client)
            client.get("a/b")
            self.assertEqual([call.method for call in other.calls], ["Get"])
            self.assertNotIn("Get", [call.method for call in paused.calls])

    def test_a_pull_is_not_hedged(self):
        client = self.client(self.node(lambda _: after(1.3, {}), {}), other := self.node({}))
        self.assertEqual((list(client.consume("s", idle_timeout=1)), other.calls), ([], []))

    def test_without_a_budget_only_a_long_call_leaves_its_node(self):
        with patch("granary._hedge.HedgeBudget.allows", return_value=False):
            client = self.client(self.node(HANG), other := self.node(STATE))
            self.failure(granary.DeadlineExceeded, client.get, "a/b", timeout=SHORT)
            self.assertEqual(other.calls, [])
            self.assertEqual(self.client(self.node(HANG), other).get("a/b", timeout=4), {"n": 1})

    def test_under_overload_calls_are_hedged_for_a_tenth_of_the_time(self):
        budget = granary._hedge.HedgeBudget()
        self.assertEqual(sum(budget.allows(tick / 8) for tick in range(800)), 12 * 8)
