import os
import re
import time
from pathlib import Path
from unittest.mock import patch

from mock_node import DROP, HANG, TestCase, refusal

import granary
from granary import _transport
from granary._budget import RetryBudget

STATE = {"json": {"n": 1}}
BUSY = refusal("resource_exhausted", "GATEWAY_OVERLOADED", "0.05s")


def key_overloaded(**metadata):
    details = [{"debug": {"reason": "KEY_OVERLOADED", "metadata": metadata}}]
    return 429, {"code": "resource_exhausted", "message": "refused", "details": details}


class SlowNodes(TestCase):
    def test_the_only_node_gets_a_call_once(self):
        with patch.object(_transport, "_LONG_SILENCE", 60):
            node = self.node(HANG)
            for call in (lambda client: client.get("a/b", timeout=2), lambda client: client.sql("", timeout=2)):
                self.failure(granary.DeadlineExceeded, call, self.client(node))
        self.assertEqual(len(node.calls), 2)

    def test_each_of_two_nodes_gets_a_call_once(self):
        nodes = self.node(HANG), self.node(HANG)
        self.failure(granary.DeadlineExceeded, self.client(*nodes).get, "a/b", timeout=3)
        self.assertEqual([len(node.calls) for node in nodes], [1, 1])

    def test_after_a_long_silence_either_connection_may_answer(self):
        def after_second_call(_):
            while len(slow.calls) < 2:
                time.sleep(0.01)
            return STATE

        slow = self.node(after_second_call, HANG)
        with patch.object(_transport, "_LONG_SILENCE", 0.5):
            for node in (self.node(HANG, STATE), slow):
                self.assertEqual(self.client(node).get("a/b"), {"n": 1})

    def test_each_attempt_sends_the_time_that_is_left(self):
        node = self.node(BUSY, STATE)
        self.client(node).get("a/b", timeout=100)
        self.client(node).get("a/b", timeout=1e8)
        first, second, longest = (int(call.headers["Connect-Timeout-Ms"]) for call in node.calls)
        self.assertTrue(50_000 < second <= first - 49 < 100_000, (first, second))
        self.assertEqual(longest, 9_999_999_999)


class Budget(TestCase):
    def test_has_a_reserve_and_grows_with_calls_and_time(self):
        budget = RetryBudget()
        for calls, now, want in ((0, 0, 100), (55, 0, 5), (0, 2, 20), (5000, 3600, 100)):
            for _ in range(calls):
                budget.count_call()
            self.assertEqual(sum(budget.spend(now) for _ in range(200)), want)

    def test_limits_retries_under_overload_but_not_during_an_election(self):
        busy, leaderless = self.node(BUSY), self.node(refusal("unavailable", "NO_LEADER"))
        with patch.object(_transport, "backoff", return_value=0), patch("granary._budget.PER_SECOND", 1e-9):
            for node, error in ((busy, granary.ResourceExhausted), (leaderless, granary.Unavailable)):
                client = self.client(node)
                for _ in range(56):
                    self.failure(error, client.get, "a/b")
        self.assertEqual((len(busy.calls), len(leaderless.calls)), (56 + 100 + 5, 56 * 5))


class OverloadedKeys(TestCase):
    def test_the_error_names_the_entity_or_actor_and_is_not_retried(self):
        node, other = self.node(key_overloaded(entity="device"), key_overloaded(actor="cart")), self.node(STATE)
        app = self.client(node, other).app("shop")
        error = self.failure(granary.ResourceExhausted, app.decide, "payment", {})
        self.assertEqual((error.reason, error.overloaded), ("KEY_OVERLOADED", "device"))
        self.assertEqual(
            self.failure(granary.ResourceExhausted, app.actor("cart", "ada").call, "add").overloaded, "cart"
        )
        self.assertEqual((len(node.calls), other.calls), (2, []))
        self.assertIsNone(granary.NotFound("", "UNKNOWN_ENTITY", {"entity": "device"}).overloaded)

    def test_a_call_whose_first_attempt_was_lost_can_be_repeated(self):
        node = self.node(DROP, key_overloaded(entity="card"))
        error = self.failure(granary.ResourceExhausted, self.client(node).app("shop").decide, "payment", {})
        self.assertEqual([call.headers["Idempotency-Key"] for call in node.calls], [f"{error.idempotency_key}-0"] * 2)

    def test_the_checkout_guide_declines_for_a_card_or_a_device(self):
        guide = Path(__file__).parents[3].joinpath("docs/guides/checkout.md").read_text()
        code = re.search("```python checkout.py\n(.*?)```", guide, re.DOTALL)[1].replace("timeout=0.8", "timeout=60")
        outcomes = {"card": "decline", "device": "decline", "shop": "approve"}
        node, checkout = self.node(*(key_overloaded(entity=entity) for entity in outcomes)), {}
        with patch.dict(os.environ, {"GRANARY_TARGET": node.target}, clear=True):
            exec(code, checkout)  # noqa: S102
        self.addCleanup(checkout["app"]._async._transport.close)
        for entity, outcome in outcomes.items():
            payment = {"id": entity, "card": entity, "device": entity, "cents": 100}
            self.assertEqual(checkout["decide"](payment), outcome)
        self.assertEqual([payment["id"] for payment in checkout["unsent"]], ["shop"])
