import asyncio
import gc
import inspect
import threading
import unittest
import warnings
from unittest.mock import patch

from mock_node import DROP, HANG, TestCase, refusal
from test_consumer import batch, calls

import granary
import granary.aio

STATE = {"json": {"n": 1}}


def connect(*nodes):
    return granary.aio.Client([node.target for node in nodes], granary.Credentials(), timeout=120)


async def until(condition):
    for _ in range(6000):
        if condition():
            return
        await asyncio.sleep(0.01)
    raise AssertionError("the condition never held")


class Aio(TestCase, unittest.IsolatedAsyncioTestCase):
    async def asyncTearDown(self):
        await until(lambda: len(asyncio.all_tasks()) == 1)  # no call leaves a task behind

    def test_has_every_method_of_the_blocking_client(self):
        def methods(cls):
            public = [name for name in dir(cls) if not name.startswith("_") or name == "__init__"]
            return {name: list(inspect.signature(getattr(cls, name)).parameters) for name in public}

        for name in granary.aio.__all__:
            blocking, aio = methods(getattr(granary, name)), methods(getattr(granary.aio, name))
            if name in ("Actor", "App"):  # only the client constructs one
                del blocking["__init__"], aio["__init__"]
            self.assertEqual(aio, blocking)

    async def test_calls_run_concurrently(self):
        together = threading.Barrier(4, timeout=60)
        async with connect(self.node(lambda call: (together.wait(), {"json": call.body})[1])) as client:
            states = await asyncio.gather(*(client.get(f"a/{i}") for i in range(4)))
        self.assertEqual([state["grain"] for state in states], ["a/0", "a/1", "a/2", "a/3"])

    async def test_a_burst_opens_few_connections_at_once_and_long_calls_block_no_others(self):
        opening, counts, open_connection = set(), [], asyncio.open_connection

        async def count(*args, **kwargs):
            opening.add(asyncio.current_task())
            counts.append(len(opening))
            try:
                return await open_connection(*args, **kwargs)
            finally:
                opening.remove(asyncio.current_task())

        together = threading.Barrier(40, timeout=60)
        with patch("asyncio.open_connection", count):
            async with connect(self.node(lambda _: (together.wait(), STATE)[1])) as client:
                await asyncio.gather(*(client.get("a/b") for _ in range(40)))
        self.assertLessEqual(max(counts), 8)

    async def test_passes_over_a_silent_address_of_a_host(self):
        async with connect(self.behind_silent_address(self.node(STATE))) as client:
            self.assertEqual(await client.get("a/b", timeout=5), {"n": 1})

    async def test_retries_with_the_same_key_and_replaces_a_stale_connection(self):
        stored = {"accepted": 1, "duplicates": 0}
        node = self.node(refusal("unavailable", "NO_LEADER"), DROP, stored)
        async with connect(node) as client:
            result = await client.app("a").send("e", {"text": "x" * 3_000_000})
        self.assertEqual(result.accepted, 1)
        self.assertEqual(
            [call.headers["Idempotency-Key"] for call in node.calls[1:]], [node.calls[0].headers["Idempotency-Key"]] * 2
        )

    async def test_a_call_leaves_a_paused_node_or_ends_at_its_deadline(self):
        paused = self.node(HANG)
        async with connect(paused, self.node(STATE)) as client, connect(paused) as alone:
            self.assertEqual(await client.get("a/b", timeout=0.99), {"n": 1})
            await client.get("a/later")
            with self.assertRaises(granary.DeadlineExceeded):
                await alone.get("a/b", timeout=0.2)
        self.assertEqual({call.body["grain"] for call in paused.calls}, {"a/b"})

    async def test_a_cancelled_call_does_not_leave_its_response_to_the_next(self):
        cancelled = threading.Event()
        node = self.node(lambda _: cancelled.wait(60) and {"json": {"late": True}}, STATE)
        async with connect(node) as client:
            call = asyncio.create_task(client.get("a/b"))
            await until(lambda: node.calls)
            call.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await call
            cancelled.set()
            self.assertEqual(await client.get("a/b"), {"n": 1})

    async def test_consume_extends_the_lease_and_settles_each_message(self):
        node = self.node(batch("aab", "0.3s"), {})
        async with connect(node) as client:
            async for message in client.consume("s", idle_timeout=0):
                await until(lambda: "Extend" in calls(node))
                if message.key == "b":
                    self.assertTrue(await message.ack())
        self.assertEqual(calls(node).replace(" Extend", ""), "Pull Nack0 Ack2 Pull Release")

    async def test_a_batch_is_acknowledged_in_one_call(self):
        node = self.node(batch("abc"), {})
        async with connect(node) as client:
            self.assertEqual([await b.ack() async for b in client.consume_batches("s", idle_timeout=0)], [True])
        self.assertEqual(calls(node), "Pull Ack012 Pull Release")

    async def test_close_waits_for_a_loop_that_was_left(self):
        node = self.node(batch("ab"), {})
        async with connect(node) as client:
            async for _ in client.consume("s"):
                break
        self.assertEqual(calls(node), "Pull Nack0 Release")

    async def test_a_cancelled_pull_is_released(self):
        node = self.node(HANG, {})
        async with connect(node) as client:
            pull = asyncio.ensure_future(anext(client.consume("s")))
            await until(lambda: node.calls)
            pull.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await pull
            self.assertEqual(calls(node), "Pull Release")

    async def test_the_blocking_client_works_inside_an_event_loop(self):
        node = self.node(batch("a"), {})
        self.assertEqual([message.ack() for message in self.client(node).consume("s", idle_timeout=0)], [True])


class Loops(TestCase):
    def test_a_client_outlives_its_event_loop(self):
        client = connect(self.node(STATE))
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", ResourceWarning)  # the first loop ends with an open connection
            for _ in range(2):
                self.assertEqual(asyncio.run(client.get("a/b")), {"n": 1})
            asyncio.run(client.close())
            gc.collect()
