"""Consuming a subscription."""

import base64
import contextlib
import json
import math
import time
import uuid
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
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
# The server's backoff after a nack doubles up to this many seconds.
_LONGEST_BACKOFF = 300

M = TypeVar("M", bound="Delivery")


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
        self._first_nacked: dict[tuple[str, str], int] = {}
        self.end = transport.runtime.every(self._duration / 3, self._extend)

    def take(self, message_class: type[M], count: float) -> list[M]:
        """Return up to `count` of the next messages that the lease still holds."""
        messages: list[M] = []
        while self._waiting and not self.lost and len(messages) < count:
            message = message_class(self, self._waiting.popleft())
            if not self.was_taken_back(message):
                messages.append(message)
        return messages

    def was_taken_back(self, message: "Delivery") -> bool:
        """In the ordered modes, a nack also takes back the later messages of its key."""
        return message._ack_id > self._first_nacked.get((message.grain, message.key), math.inf)

    def note_nack(self, message: "Delivery") -> None:
        """It precedes the call, so that a batch does not acknowledge the message if the call fails."""
        if message._settled or self.was_taken_back(message):
            return
        message._nacked = True
        if self._ordered and message.key:
            self._first_nacked[message.grain, message.key] = message._ack_id

    async def settle(
        self, method: str, messages: Sequence["Delivery"], timeout: float | None, **fields: object
    ) -> bool:
        """Ack or nack some messages in one call."""
        if not messages:
            return True
        held = await self._call(method, timeout, ackIds=[str(message._ack_id) for message in messages], **fields)
        for message in messages:
            message._settled = True
        return held

    async def expire(self, attempt: int, timeout: float | None) -> None:
        """Let the lease end after a nack's backoff. Unlike a nack, that makes the server look for a poison message."""
        self.end()
        await self._call("Extend", timeout, leaseDuration=f"{min(2 ** (attempt - 1), _LONGEST_BACKOFF)}s")

    async def _call(self, method: str, timeout: float | None, **fields: object) -> bool:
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
                await self._call("Extend", self._duration)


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
        self._lease, self._ack_id = lease, int(fields.get("ackId", 0))
        self._settled = self._nacked = False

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
        self._lease.note_nack(self)
        await self._lease.settle("Nack", [self], timeout, reason=reason, delay=duration, deadLetter=dead_letter)

    async def _ack(self, timeout: float | None) -> bool:
        return await self._lease.settle("Ack", [self], timeout)


class Message(Delivery):
    """A delivered message. Call `ack` or `nack` before taking the next one."""

    def ack(self, *, timeout: float | None = None) -> bool:
        """Acknowledge durably. False means that the lease was lost, so the message is delivered again."""
        return run(self._ack(timeout))

    def nack(
        self, reason: str = "", *, delay: float | None = None, dead_letter: bool = False, timeout: float | None = None
    ) -> None:
        """Report a failed attempt. The message returns after `delay` seconds, or the subscription's backoff."""
        run(self._nack(reason, delay, dead_letter, timeout))


class Deliveries(Generic[M]):
    """What the batches of both clients have in common."""

    def __init__(self, messages: list[M]) -> None:
        self.messages = tuple(messages)
        """All messages of the batch. There is at least one."""
        self._lease = messages[0]._lease

    def __iter__(self) -> Iterator[M]:
        """Yield the messages, except those that a nack has returned."""
        return (m for m in self.messages if not m._nacked and not self._lease.was_taken_back(m))

    async def _ack(self, messages: Iterable[M] | None, timeout: float | None) -> bool:
        chosen = list(self if messages is None else messages)
        if any(message._lease is not self._lease for message in chosen):
            raise ValueError("a message belongs to another batch; acknowledge it with that one")
        return await self._lease.settle("Ack", chosen, timeout)


class Batch(Deliveries[Message]):
    """The messages of one pull. Call `ack` before taking the next batch."""

    def ack(self, messages: Iterable[Message] | None = None, *, timeout: float | None = None) -> bool:
        """Acknowledge some messages durably in one call, by default all that no nack has returned.

        False means that the lease was lost, so they are delivered again.
        """
        return run(self._ack(messages, timeout))


class _Flag(Protocol):
    def is_set(self) -> bool: ...


class Consumer(Generic[M]):
    """Delivers the messages of a subscription. `close` must follow."""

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
        self._current: list[M] = []
        self._closed = self._released = False

    async def next(self, count: float = math.inf) -> list[M]:
        """Return up to `count` messages of one lease, or none once `stop` is set or `idle_timeout` has passed."""
        await self._finish_current("the consumer did not acknowledge the message", None)
        idle_at = time.monotonic() + self._idle_timeout
        while not self._closed and not (self._stop and self._stop.is_set()):
            self._current = self._lease.take(self._message_class, count) if self._lease else []
            if self._current:
                return self._current
            self._end_lease()
            pulled = await self._pull(idle_at)
            if "messages" in pulled:
                self._lease = _Lease(self._transport, self._subscription, pulled)
                continue
            self._holding = False
            if time.monotonic() >= idle_at:
                break
        return []

    async def close(self) -> None:
        """Return the current messages, and release the others. It may be called again."""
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
        messages, self._current = self._current, []
        unsettled = [m for m in messages if not m._settled and not m._lease.was_taken_back(m)]
        if len(unsettled) == 1:
            await unsettled[0]._nack(reason, None, False, timeout)
        elif unsettled:
            await unsettled[0]._lease.expire(max(m.attempt for m in unsettled), timeout)
            self._released = True  # a release would count no attempt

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
