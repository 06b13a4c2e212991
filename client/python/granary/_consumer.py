"""Consuming a subscription."""

import base64
import contextlib
import json
import math
import time
import uuid
from collections import deque
from collections.abc import Mapping
from typing import Any, Generic, Protocol, TypeVar

from . import _decided
from ._app import Decision
from ._blocking import run
from ._errors import FailedPrecondition, GranaryError
from ._json import dumps, format_duration, parse_time
from ._transport import Request, Send, Transport

# Seconds that a pull waits for messages, and so the longest delay of a stop.
_PULL_WAIT = 5.0
_CLOSE_TIMEOUT = 5.0


def _request(method: str, subscription: str, **fields: object) -> Request:
    body = dumps({"subscription": subscription, **fields})
    return Request(f"/granary.messaging.v1.SubscriptionService/{method}", body)


class _Lease:
    """The right to settle the messages of one pull. It is extended in the background until `end` is called."""

    def __init__(self, transport: Transport, subscription: str, pulled: Mapping[str, Any]) -> None:
        self.lost = False
        self._transport, self._subscription, self._id = transport, subscription, pulled["lease"]
        self._ordered = pulled.get("ordered", False)
        self._duration = float(pulled["leaseDuration"].removesuffix("s"))
        self._waiting = deque(pulled["messages"])
        self.end = transport.runtime.every(self._duration / 3, self._extend)

    def take(self) -> Mapping[str, Any] | None:
        """Return the next message, if the lease still holds one."""
        return self._waiting.popleft() if self._waiting and not self.lost else None

    def skip_key(self, grain: str, key: str) -> None:
        """In the ordered modes, a nack also takes back the later messages of its key."""
        if self._ordered and key:
            self._waiting = deque(m for m in self._waiting if (m.get("grain", ""), m.get("key")) != (grain, key))

    async def call(self, method: str, timeout: float | None, **fields: object) -> bool:
        """Return False if the lease no longer holds the messages."""
        request = _request(method, self._subscription, lease=self._id, **fields)
        try:
            await self._transport.call(request, self._transport.deadline(timeout), hedge=method != "Nack")
        except FailedPrecondition as error:
            if error.reason not in ("LEASE_EXPIRED", "NOT_LEASED"):
                raise
            self.lost = True
            return False
        return True

    async def _extend(self) -> None:
        if not self.lost:
            with contextlib.suppress(GranaryError):  # a lasting failure also fails the next ack
                await self.call("Extend", self._duration)


class Delivery:
    """What the messages of both clients have in common."""

    def __init__(self, lease: _Lease, fields: Mapping[str, Any]) -> None:
        self.id: str = fields["id"]
        """The same in every delivery."""
        self.key: str = fields.get("key", "")
        self.data = _payload(fields)
        """The payload. For a message that a grain published, it is JSON."""
        self.headers: dict[str, str] = fields.get("headers", {})
        self.type: str = fields.get("type", "")
        self.grain: str = fields.get("grain", "")
        self.time = parse_time(fields["time"])
        self.attempt: int = fields.get("attempt", 1)
        self.tombstone: bool = fields.get("tombstone", False)
        self._lease, self._ack_id = lease, fields.get("ackId", "0")
        self._settled_by: str | None = None

    def __repr__(self) -> str:
        return f"Message(id={self.id!r}, key={self.key!r}, data={self.data!r}, attempt={self.attempt})"

    def json(self) -> Any:
        """Parse the payload."""
        return json.loads(self.data)

    def decision(self) -> Decision:
        """Return the decision in a message of app.decisions, as `decide` did. Its features need --features."""
        if self.type != _decided.TYPE:
            raise TypeError(f"the message {self.id} is not a decision; subscribe to app.decisions")
        return _decided.read_decision(self.json()["decision"])

    async def _nack(self, reason: str, delay: float | None, dead_letter: bool, timeout: float | None) -> None:
        duration = None if delay is None else format_duration(delay)
        await self._settle("Nack", timeout, reason=reason, delay=duration, deadLetter=dead_letter)

    async def _settle(self, method: str, timeout: float | None, **fields: object) -> bool:
        held = await self._lease.call(method, timeout, ackIds=[self._ack_id], **fields)
        self._settled_by = self._settled_by or method
        return held


class Message(Delivery):
    """A delivered message. Call `ack` or `nack` before taking the next one."""

    def ack(self, *, timeout: float | None = None) -> bool:
        """Acknowledge durably. False means that the lease was lost, so the message is delivered again."""
        return run(self._settle("Ack", timeout))

    def nack(
        self, reason: str = "", *, delay: float | None = None, dead_letter: bool = False, timeout: float | None = None
    ) -> None:
        """Report a failed attempt. The message returns after `delay` seconds, or the subscription's backoff."""
        run(self._nack(reason, delay, dead_letter, timeout))


class _Flag(Protocol):
    def is_set(self) -> bool: ...


M = TypeVar("M", bound=Delivery)


class Consumer(Generic[M]):
    """Delivers the messages of a subscription one at a time. `close` must follow."""

    def __init__(
        self,
        transport: Transport,
        message_class: type[M],
        subscription: str,
        max_messages: int,
        idle_timeout: float | None,
        stop: _Flag | None,
    ) -> None:
        self._transport, self._message_class, self._subscription = transport, message_class, subscription
        self._max_messages, self._stop = max_messages, stop
        self._idle_timeout = math.inf if idle_timeout is None else idle_timeout
        self._id = uuid.uuid4().hex
        self._release = _request("Release", subscription, consumer=self._id)
        self._holding = False  # whether a lost response or an abandoned batch may have left messages leased
        self._lease: _Lease | None = None
        self._current: M | None = None
        self._closed = self._released = False

    async def next(self) -> M | None:
        """Return the next message, or None once `stop` is set or none has arrived for `idle_timeout` seconds."""
        await self._finish_current("the consumer did not acknowledge the message", None)
        idle_at = time.monotonic() + self._idle_timeout
        while not self._closed and not (self._stop and self._stop.is_set()):
            if self._lease and (fields := self._lease.take()):
                self._current = self._message_class(self._lease, fields)
                return self._current
            self._end_lease()
            pulled = await self._pull(idle_at)
            if "messages" in pulled:
                self._lease = _Lease(self._transport, self._subscription, pulled)
                continue
            self._holding = False
            if time.monotonic() >= idle_at:
                break
        return None

    async def close(self) -> None:
        """Nack the current message, and release the others. It may be called again."""
        self._closed = True
        try:
            with contextlib.suppress(GranaryError):  # counting the attempt moves a poison message to the dead letters
                await self._finish_current("the consumer stopped while handling the message", _CLOSE_TIMEOUT)
        finally:
            self._end_lease()
        if not self._released:
            self._released = True
            with contextlib.suppress(GranaryError):  # otherwise the leases expire
                await self._transport.call(self._release, self._transport.deadline(_CLOSE_TIMEOUT), hedge=False)

    async def _finish_current(self, reason: str, timeout: float | None) -> None:
        message, self._current = self._current, None
        if not message:
            return
        if not message._settled_by:
            await message._nack(reason, None, False, timeout)
        if message._settled_by == "Nack":
            message._lease.skip_key(message.grain, message.key)

    def _end_lease(self) -> None:
        if self._lease:
            self._lease.end()
            self._holding = self._lease.lost
            self._lease = None

    async def _pull(self, idle_at: float) -> Any:
        async def attempt(send: Send) -> Any:
            if self._holding:
                await send(self._release)
            self._holding = True
            wait = format_duration(max(0, min(_PULL_WAIT, idle_at - time.monotonic())))
            fields = {"consumer": self._id, "maxMessages": self._max_messages, "wait": wait, "json": True}
            return await send(_request("Pull", self._subscription, **fields))

        deadline = time.monotonic() + self._transport.timeout + _PULL_WAIT
        try:
            return await self._transport.retry(attempt, deadline, wait=_PULL_WAIT, hedge=False)
        finally:
            self._released = False  # another task may have closed the consumer during the pull


def _payload(fields: Mapping[str, Any]) -> bytes:
    if "json" not in fields:
        return base64.b64decode(fields.get("data", ""))
    value = fields["json"]
    return value.encode() if isinstance(value, str) and "type" not in fields else dumps(value, protobuf=False)
