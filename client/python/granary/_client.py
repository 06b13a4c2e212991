"""The entry point."""

import os
import threading
from collections.abc import Generator, Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any

from . import _events, _sql
from ._app import App, AsyncApp
from ._batch import key_or_new
from ._blocking import BlockingRuntime, blocking, run
from ._consumer import Batch, Consumer, Message
from ._credentials import Credentials
from ._events import Event, Result, TopicMessage
from ._json import dumps
from ._runtime import Runtime
from ._transport import MAX_ATTEMPTS, Request, Transport


class Calls:
    """The calls of a client, as coroutines. A subclass chooses their runtime."""

    _runtime: Runtime

    def __init__(
        self,
        targets: str | Sequence[str] | None = None,
        credentials: Credentials | None = None,
        *,
        timeout: float = 30,
        max_attempts: int = MAX_ATTEMPTS,
    ) -> None:
        """Use the nodes "HOST:PORT,...". The defaults are GRANARY_TARGET and `Credentials.from_env`."""
        if targets is None:
            targets = os.getenv("GRANARY_TARGET") or "127.0.0.1:7080"
        if isinstance(targets, str):
            targets = targets.split(",")
        self._transport = Transport(
            self._runtime, targets, credentials or Credentials.from_env(), timeout, max_attempts
        )

    async def publish(
        self, event: Event, *, idempotency_key: str | None = None, timeout: float | None = None
    ) -> Result:
        """Store and apply one event."""
        results = await self.publish_many([event], idempotency_key=idempotency_key, timeout=timeout)
        return results[0]

    async def publish_many(
        self, events: Iterable[Event], *, idempotency_key: str | None = None, timeout: float | None = None
    ) -> list[Result]:
        """Store and apply any number of events. If some fail, the error's `failures` lists them."""
        return await _events.publish(self._transport, events, key_or_new(idempotency_key), timeout)

    async def ask(
        self, event: Event, *, idempotency_key: str | None = None, timeout: float | None = None
    ) -> dict[str, Any] | None:
        """Publish one event, and return the handler's reply, or None if it gave none."""
        return await _events.ask(self._transport, event, key_or_new(idempotency_key), timeout)

    async def get(self, grain: str, *, at: datetime | None = None, timeout: float | None = None) -> dict[str, Any]:
        """Return the state of the grain "KIND/KEY", now or at a past journal time."""
        return await self._read("Get", {"grain": grain, "atTime": at}, timeout)

    async def query(
        self,
        grain: str,
        type: str,
        data: Mapping[str, object] | None = None,
        *,
        at: datetime | None = None,
        timeout: float | None = None,
    ) -> dict[str, Any]:
        """Run a read-only handler of a grain, and return its reply."""
        return await self._read("Query", {"grain": grain, "type": type, "json": data, "atTime": at}, timeout)

    async def sql(
        self, text: str, parameters: _sql.Parameters = (), *, at: datetime | None = None, timeout: float = 600
    ) -> _sql.Table:
        """Run a SELECT statement. A list binds to ?, and a mapping to :NAME."""
        return await _sql.query(self._transport, text, parameters, at, timeout)

    async def publish_messages(
        self,
        topic: str,
        messages: Iterable[TopicMessage],
        *,
        idempotency_key: str | None = None,
        timeout: float | None = None,
    ) -> None:
        """Store any number of messages in a topic."""
        await _events.publish_messages(self._transport, topic, messages, key_or_new(idempotency_key), timeout)

    async def _read(self, method: str, fields: Mapping[str, object], timeout: float | None) -> dict[str, Any]:
        request = Request(f"/granary.v1.GrainService/{method}", dumps({**fields, "format": "STATE_FORMAT_JSON"}))
        response = await self._transport.call(request, self._transport.deadline(timeout))
        reply: dict[str, Any] = response.get("json", {})
        return reply


class _BlockingCalls(Calls):
    _runtime = BlockingRuntime()


class Client:
    """A thread-safe client of a cluster. Create one and share it; it connects at the first call.

    The `timeout` of a call is in seconds and covers all its batches, retries and failovers. Without one, each request
    gets the client's. Messages of kinds are in the protobuf JSON mapping, so replies have 64-bit integers as text.
    """

    def __init__(
        self,
        targets: str | Sequence[str] | None = None,
        credentials: Credentials | None = None,
        *,
        timeout: float = 30,
        max_attempts: int = MAX_ATTEMPTS,
    ) -> None:
        """Use the nodes "HOST:PORT,...". The defaults are GRANARY_TARGET and `Credentials.from_env`."""
        self._async = _BlockingCalls(targets, credentials, timeout=timeout, max_attempts=max_attempts)
        self._transport = self._async._transport

    def __enter__(self) -> "Client":  # noqa: PYI034 (typing.Self needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the idle connections."""
        self._transport.close()

    def app(self, name: str) -> App:
        """Return a handle for an app, without calling the cluster."""
        return App(AsyncApp(self._transport, name))

    publish = blocking(Calls.publish)
    publish_many = blocking(Calls.publish_many)
    ask = blocking(Calls.ask)
    get = blocking(Calls.get)
    query = blocking(Calls.query)
    sql = blocking(Calls.sql)
    publish_messages = blocking(Calls.publish_messages)

    def consume(
        self,
        subscription: str,
        *,
        max_messages: int = 100,
        idle_timeout: float | None = None,
        stop: threading.Event | None = None,
    ) -> Generator[Message, None, None]:
        """Yield the messages of a subscription, at least once, and keep their lease alive.

        A message that is not acknowledged when the loop continues or ends is nacked. Up to `max_messages` are leased
        at a time. The loop ends after `idle_timeout` seconds without a message, or within seconds of setting `stop`.
        """
        consumer = Consumer(self._transport, Message, subscription, max_messages, idle_timeout, stop)
        try:
            while messages := run(consumer.next(1)):
                yield messages[0]
        finally:
            run(consumer.close())

    def consume_batches(
        self,
        subscription: str,
        *,
        max_messages: int = 100,
        idle_timeout: float | None = None,
        stop: threading.Event | None = None,
    ) -> Generator[Batch, None, None]:
        """Like `consume`, but yield up to `max_messages` at a time, which one call can acknowledge."""
        consumer = Consumer(self._transport, Message, subscription, max_messages, idle_timeout, stop)
        try:
            while messages := run(consumer.next()):
                yield Batch(messages)
        finally:
            run(consumer.close())
