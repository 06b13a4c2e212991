"""The entry point."""

import os
import threading
from collections.abc import Generator, Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any

from . import _consumer, _events, _sql
from ._app import App
from ._batch import key_or_new
from ._credentials import Credentials
from ._events import Event, Result, TopicMessage
from ._json import dumps
from ._transport import MAX_ATTEMPTS, Request, Transport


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
        if targets is None:
            targets = os.getenv("GRANARY_TARGET") or "127.0.0.1:7080"
        if isinstance(targets, str):
            targets = targets.split(",")
        self._transport = Transport(targets, credentials or Credentials.from_env(), timeout, max_attempts)

    def __enter__(self) -> "Client":  # noqa: PYI034 (typing.Self needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the idle connections."""
        self._transport.close()

    def app(self, name: str) -> App:
        """Return a handle for an app, without calling the cluster."""
        return App(self._transport, name)

    def publish(self, event: Event, *, idempotency_key: str | None = None, timeout: float | None = None) -> Result:
        """Store and apply one event."""
        return self.publish_many([event], idempotency_key=idempotency_key, timeout=timeout)[0]

    def publish_many(
        self, events: Iterable[Event], *, idempotency_key: str | None = None, timeout: float | None = None
    ) -> list[Result]:
        """Store and apply any number of events. If some fail, the error's `failures` lists them."""
        return _events.publish(self._transport, events, key_or_new(idempotency_key), timeout)

    def ask(
        self, event: Event, *, idempotency_key: str | None = None, timeout: float | None = None
    ) -> dict[str, Any] | None:
        """Publish one event, and return the handler's reply, or None if it gave none."""
        return _events.ask(self._transport, event, key_or_new(idempotency_key), timeout)

    def get(self, grain: str, *, at: datetime | None = None, timeout: float | None = None) -> dict[str, Any]:
        """Return the state of the grain "KIND/KEY", now or at a past journal time."""
        return self._read("Get", {"grain": grain, "atTime": at}, timeout)

    def query(
        self,
        grain: str,
        type: str,
        data: Mapping[str, object] | None = None,
        *,
        at: datetime | None = None,
        timeout: float | None = None,
    ) -> dict[str, Any]:
        """Run a read-only handler of a grain, and return its reply."""
        return self._read("Query", {"grain": grain, "type": type, "json": data, "atTime": at}, timeout)

    def sql(
        self, text: str, parameters: _sql.Parameters = (), *, at: datetime | None = None, timeout: float = 600
    ) -> _sql.Table:
        """Run a SELECT statement. A list binds to ?, and a mapping to :NAME."""
        return _sql.query(self._transport, text, parameters, at, timeout)

    def publish_messages(
        self,
        topic: str,
        messages: Iterable[TopicMessage],
        *,
        idempotency_key: str | None = None,
        timeout: float | None = None,
    ) -> None:
        """Store any number of messages in a topic."""
        _events.publish_messages(self._transport, topic, messages, key_or_new(idempotency_key), timeout)

    def consume(
        self,
        subscription: str,
        *,
        max_messages: int = 100,
        idle_timeout: float | None = None,
        stop: threading.Event | None = None,
    ) -> Generator[_consumer.Message, None, None]:
        """Yield the messages of a subscription, at least once, and keep their lease alive.

        A message that is not acknowledged when the loop continues or ends is nacked. Up to `max_messages` are leased
        at a time. The loop ends after `idle_timeout` seconds without a message, or within seconds of setting `stop`.
        """
        return _consumer.consume(self._transport, subscription, max_messages, idle_timeout, stop or threading.Event())

    def _read(self, method: str, fields: Mapping[str, object], timeout: float | None) -> dict[str, Any]:
        request = Request(f"/granary.v1.GrainService/{method}", dumps({**fields, "format": "STATE_FORMAT_JSON"}))
        reply: dict[str, Any] = self._transport.call(request, timeout).get("json", {})
        return reply
