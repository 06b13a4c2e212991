import dataclasses
import json
import signal
import threading
import time
from pathlib import Path
from unittest.mock import patch

from mock_node import DROP, HANG, TestCase, refusal

from granary import GranaryError


def batch(keys, duration="3600s"):
    messages = [{"id": str(i), "ackId": str(i), "key": k, "time": "2026-03-01T12:00:00Z"} for i, k in enumerate(keys)]
    return {"messages": messages, "lease": "7", "leaseDuration": duration, "ordered": True}


def calls(node):
    return " ".join(call.method + "".join(call.body.get("ackIds", ())) for call in node.calls)


@patch("granary._consumer._CLOSE_TIMEOUT", 120)  # on a slow machine, a call would be repeated
class Consumer(TestCase):
    def test_an_unacknowledged_message_holds_back_its_key(self):
        node = self.node(batch("aab"), {})
        for message in self.client(node).consume("s", idle_timeout=0):
            if message.key == "b":
                self.assertTrue(message.ack())
        self.assertEqual(calls(node), "Pull Nack0 Ack2 Pull Release")

    def test_leaving_the_loop_nacks_the_current_message_and_releases_the_rest(self):
        node = self.node(batch("ab"), {})
        for _ in self.client(node).consume("s"):
            break
        self.assertEqual(calls(node), "Pull Nack0 Release")

    def test_a_batch_is_acknowledged_in_one_call(self):
        node = self.node(batch("abc"), {})
        self.assertEqual([b.ack() for b in self.client(node).consume_batches("s", idle_timeout=0)], [True])
        self.assertEqual(calls(node), "Pull Ack012 Pull Release")

    def test_a_batch_omits_what_a_nack_has_returned(self):
        for ordered, want in (True, "013"), (False, "0134"):
            node, handled = self.node(batch("ababa") | {"ordered": ordered}, {}), ""
            for pulled in self.client(node).consume_batches("s", idle_timeout=0):
                for message in pulled:
                    if message.id == "2":
                        message.nack()
                    else:
                        handled += message.id
                pulled.ack()
            self.assertEqual((handled, calls(node)), (want, f"Pull Nack2 Ack{want} Pull Release"))

    def test_a_batch_does_not_acknowledge_a_message_whose_nack_failed(self):
        node = self.node(batch("ab"), refusal("permission_denied", "DENIED"), {})
        for pulled in self.client(node).consume_batches("s", idle_timeout=0):
            self.failure(GranaryError, pulled.messages[0].nack)
            pulled.ack()
        self.assertEqual(calls(node), "Pull Nack0 Ack1 Nack0 Pull Release")

    def test_the_rest_of_a_batch_is_nacked_only_if_it_is_one_message(self):
        for acked, want in (2, "Pull Ack01 Nack2 Release"), (1, "Pull Ack0 Extend"), (0, "Pull Extend"):
            node = self.node(batch("abc"), {})
            for pulled in self.client(node).consume_batches("s"):
                self.assertTrue(pulled.ack(pulled.messages[:acked]))
                break
            self.assertEqual(calls(node), want)

    def test_a_failed_batch_returns_after_the_backoff(self):
        for attempt, want in (1, "1s"), (4, "8s"), (2000, "300s"):
            pulled = batch("ab")
            pulled["messages"][1]["attempt"] = attempt
            node = self.node(pulled, {})
            for _ in self.client(node).consume_batches("s"):
                break
            self.assertEqual(node.calls[-1].body["leaseDuration"], want)

    def test_a_batch_reports_a_lost_lease_and_refuses_other_messages(self):
        node = self.node(batch("ab"), refusal("failed_precondition", "LEASE_EXPIRED"), {}, batch("a"), {})
        batches = self.client(node).consume_batches("s")
        first = next(batches)
        self.assertFalse(first.ack())
        self.failure(ValueError, next(batches).ack, first.messages)
        batches.close()
        self.assertEqual(calls(node), "Pull Ack01 Release Pull Nack0 Release")

    def test_a_consumed_decision_is_that_of_decide_without_its_features(self):
        for case in json.loads(Path(__file__).parents[2].joinpath("testdata/decisions.json").read_text()):
            pulled = batch("ab")
            pulled["messages"][0] |= {"type": "granary.app.v1.Decided", "json": {"decision": case["stream"]}}
            client = self.client(self.node({"accepted": 1, "duplicates": 0, "decisions": [case["decide"]]}, pulled, {}))
            want = dataclasses.replace(client.app("a").decide("e", {}), features={}, features_unavailable=True)
            decided, other = client.consume("s", idle_timeout=0)
            self.assertEqual(decided.decision(), want)
            self.failure(TypeError, other.decision)

    def test_a_consumed_decision_has_the_features_that_its_subscription_asked_for(self):
        row = {"values": [{"intValue": "9007199254740993"}, {}], "approximate": [0], "incomplete": [1], "cut": [1]}
        decision = {"outcome": "approve", "version": 1, "features": ["card.sum", "card.last"], "row": row}
        pulled = batch("a")
        pulled["messages"][0] |= {"type": "granary.app.v1.Decided", "json": {"decision": decision}}
        (message,) = self.client(self.node(pulled, {})).consume("s", idle_timeout=0)
        features = message.decision().features
        self.assertEqual(features, {"card.sum": 9007199254740993, "card.last": None})
        self.assertEqual(features.approximate, ["card.sum"])
        self.assertEqual([features.incomplete, features.cut], [["card.last"], ["card.last"]])
        self.assertFalse(message.decision().features_unavailable)

    def test_an_interrupt_releases_the_messages(self):
        def interrupt(_):
            time.sleep(0.2)  # until the client waits for the response
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            return HANG

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, signal.default_int_handler))
        node = self.node(interrupt, {})
        self.failure(KeyboardInterrupt, next, self.client(node).consume("s"))
        self.assertEqual(calls(node), "Pull Release")

    def test_stop(self):
        node, stop = self.node(batch("ab"), {}), threading.Event()
        for message in self.client(node).consume("s", stop=stop):
            message.ack()
            stop.set()
        self.assertEqual(calls(node), "Pull Ack0 Release")

    def test_a_lost_response_or_lease_is_released(self):
        node = self.node(DROP, {}, batch("ab"), refusal("failed_precondition", "LEASE_EXPIRED"), {})
        self.assertEqual([message.ack() for message in self.client(node).consume("s", idle_timeout=0)], [False])
        self.assertEqual(calls(node), "Pull Release Pull Ack0 Release Pull Release")

    def test_the_lease_is_extended_during_slow_work(self):
        extended = threading.Semaphore(0)

        def answer(call):
            if call.method == "Extend" and call.body["lease"] == "7":
                extended.release()
            return {}

        for message in self.client(self.node(batch("a", "0.3s"), answer)).consume("s", idle_timeout=0):
            self.assertTrue(extended.acquire(timeout=60) and extended.acquire(timeout=60))
            message.ack()
