"""Consuming a subscription."""

import base64
import contextlib
import json
import math
import threading
import time
import uuid
from collections.abc import Generator, Mapping
from typing import Any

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
    """The right to settle the messages of one pull."""

    def __init__(self, transport: Transport, subscription: str, pulled: Mapping[str, Any]) -> None:
        self.lost = False
        self.ended = threading.Event()
        self._transport, self._subscription, self._id = transport, subscription, pulled["lease"]
        self._duration = float(pulled["leaseDuration"].removesuffix("s"))

    def call(self, method: str, timeout: float | None, **fields: object) -> bool:
        """Return False if the lease no longer holds the messages."""
        try:
            self._transport.call(_request(method, self._subscription, lease=self._id, **fields), timeout)
        except FailedPrecondition as error:
            if error.reason not in ("LEASE_EXPIRED", "NOT_LEASED"):
                raise
            self.lost = True
            return False
        return True

    def keep_alive(self) -> None:
        """Extend the lease until it has ended."""
        while not self.ended.wait(self._duration / 3) and not self.lost:
            with contextlib.suppress(GranaryError):  # a lasting failure also fails the next ack
                self.call("Extend", self._duration)


class Message:
    """A delivered message. Call `ack` or `nack` before taking the next one."""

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

    def ack(self, *, timeout: float | None = None) -> bool:
        """Acknowledge durably. False means that the lease was lost, so the message is delivered again."""
        return self._settle("Ack", timeout)

    def nack(
        self, reason: str = "", *, delay: float | None = None, dead_letter: bool = False, timeout: float | None = None
    ) -> None:
        """Report a failed attempt. The message returns after `delay` seconds, or the subscription's backoff."""
        duration = None if delay is None else format_duration(delay)
        self._settle("Nack", timeout, reason=reason, delay=duration, deadLetter=dead_letter)

    def _settle(self, method: str, timeout: float | None, **fields: object) -> bool:
        held = self._lease.call(method, timeout, ackIds=[self._ack_id], **fields)
        self._settled_by = self._settled_by or method
        return held


def consume(
    transport: Transport, subscription: str, max_messages: int, idle_timeout: float | None, stop: threading.Event
) -> Generator[Message, None, None]:
    """Yield messages until `stop` is set, or none has arrived for `idle_timeout` seconds."""
    consumer = uuid.uuid4().hex
    release = _request("Release", subscription, consumer=consumer)
    holding = False  # whether a lost response or an abandoned batch may have left messages leased

    def pull(send: Send) -> Any:
        nonlocal holding
        if holding:
            send(release)
        holding = True
        wait = format_duration(max(0, min(_PULL_WAIT, idle_at - time.monotonic())))
        return send(_request("Pull", subscription, consumer=consumer, maxMessages=max_messages, wait=wait, json=True))

    idle = math.inf if idle_timeout is None else idle_timeout
    idle_at = time.monotonic() + idle
    try:
        while not stop.is_set():
            pulled = transport.retry(pull, time.monotonic() + transport.timeout + _PULL_WAIT, wait=_PULL_WAIT)
            if "messages" in pulled:
                holding = yield from _deliver(_Lease(transport, subscription, pulled), pulled, stop)
                idle_at = time.monotonic() + idle
                continue
            holding = False
            if time.monotonic() >= idle_at:
                return
    finally:
        with contextlib.suppress(GranaryError):  # otherwise the leases expire
            transport.call(release, _CLOSE_TIMEOUT)


def _deliver(lease: _Lease, pulled: Mapping[str, Any], stop: threading.Event) -> Generator[Message, None, bool]:
    """Yield the messages of a lease, and return whether any may be left."""
    threading.Thread(target=lease.keep_alive, name="granary-lease", daemon=True).start()
    returned = set()  # in the ordered modes, a nack also takes back the later messages of its key
    try:
        for message in (Message(lease, fields) for fields in pulled["messages"]):
            if lease.lost or stop.is_set():
                return True
            if (message.grain, message.key) in returned:
                continue
            try:
                yield message
            except GeneratorExit:
                if not message._settled_by:  # counting the attempt lets a poison message reach the dead-letter topic
                    with contextlib.suppress(GranaryError):
                        message.nack("the consumer stopped while handling the message", timeout=_CLOSE_TIMEOUT)
                raise
            if not message._settled_by:
                message.nack("the consumer did not acknowledge the message")
            if message._settled_by == "Nack" and message.key and pulled.get("ordered"):
                returned.add((message.grain, message.key))
        return lease.lost
    finally:
        lease.ended.set()


def _payload(fields: Mapping[str, Any]) -> bytes:
    if "json" not in fields:
        return base64.b64decode(fields.get("data", ""))
    value = fields["json"]
    return value.encode() if isinstance(value, str) and "type" not in fields else dumps(value, protobuf=False)
