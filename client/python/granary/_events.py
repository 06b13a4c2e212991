"""Publishing events to grains, and messages to topics."""

from collections.abc import Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from datetime import datetime
from typing import Any

from . import _batch
from ._errors import GranaryError, from_status, is_retryable
from ._json import dumps
from ._transport import Request, Send, Transport


@dataclass(frozen=True)
class Event:
    """An event for the grain "KIND/KEY". `data` has the fields of the protobuf message `type`."""

    grain: str
    type: str
    data: Mapping[str, object] = field(default_factory=dict)
    _: KW_ONLY
    id: str | None = None
    """The event counts once by this id. By default it is generated."""
    source: str | None = None
    time: datetime | None = None
    headers: Mapping[str, str] | None = None


@dataclass(frozen=True)
class Result:
    """An applied event. It is a `duplicate` if an earlier call, or an earlier attempt of this one, stored it."""

    seq: int
    position: str
    duplicate: bool


@dataclass(frozen=True)
class TopicMessage:
    """A message for a topic. Messages with the same key keep their order."""

    data: bytes | str | Mapping[str, object] = b""
    """Text is sent as UTF-8, and a mapping as JSON."""
    _: KW_ONLY
    key: str | None = None
    id: str | None = None
    headers: Mapping[str, str] | None = None
    deliver_time: datetime | None = None
    tombstone: bool = False


def encode_event(event: Event, default_id: str) -> bytes:
    """Return the JSON of a granary.v1.Event."""
    fields = {"grain": event.grain, "type": event.type, "json": event.data, "id": event.id or default_id}
    return dumps(fields | {"source": event.source, "time": event.time, "headers": event.headers})


async def publish(transport: Transport, events: Iterable[Event], key: str, timeout: float | None) -> list[Result]:
    """Publish in batches. A retry has only the events that have no final outcome."""
    deadline = transport.deadlines(timeout)
    items = [encode_event(event, f"{key}/{i}") for i, event in enumerate(events)]
    results: dict[int, Result] = {}

    async def send_batch(batch: range, outcomes: dict[int, GranaryError | None]) -> None:
        # A hedge runs beside the first attempt, so each of them may find outcomes that the other has recorded.
        async def attempt(send: Send) -> None:
            pending = [i for i in batch if i not in outcomes]
            if not pending:
                return
            body = b'{"events":%s}' % _batch.join(items, pending)
            response = await send(Request("/granary.v1.EventService/Publish", body))
            temporary = []
            for i, result in zip(pending, response["results"], strict=True):
                error = from_status(result["status"]) if result.get("status", {}).get("code") else None
                if not error:
                    outcomes[i], results[i] = None, _result(result)
                elif i in outcomes:
                    continue
                elif is_retryable(error):
                    temporary.append(error)
                else:
                    outcomes[i] = error
            if temporary:
                raise max(temporary, key=lambda error: error.retry_after or 0)
            for i in batch:
                if refusal := outcomes[i]:
                    raise refusal  # so that a hedge does not win with it

        try:
            await transport.retry(attempt, deadline())
        except GranaryError:
            if any(i not in outcomes for i in batch):
                raise

    await _batch.write(items, key, send_batch)
    return [results[i] for i in range(len(items))]


async def ask(transport: Transport, event: Event, key: str, timeout: float | None) -> dict[str, Any] | None:
    """Publish one event, and return its reply."""
    # The client's deadline ends the wait, so the node gets its longest one.
    body = b'{"event":%s,"wait":"300s","format":"STATE_FORMAT_JSON"}' % encode_event(event, f"{key}/0")
    try:
        response = await transport.call(Request("/granary.v1.EventService/Ask", body), transport.deadline(timeout))
    except GranaryError as error:
        error.idempotency_key = key
        raise
    reply: dict[str, Any] | None = response.get("json")
    return reply


async def publish_messages(
    transport: Transport, topic: str, messages: Iterable[TopicMessage], key: str, timeout: float | None
) -> None:
    """Publish to a topic in batches."""
    deadline = transport.deadlines(timeout)
    items = [_encode_message(message) for message in messages]

    async def send_batch(batch: range, outcomes: dict[int, GranaryError | None]) -> None:
        fields = dumps(topic), dumps(f"{key}/{batch.start}"), _batch.join(items, batch)
        body = b'{"topic":%s,"batchId":%s,"messages":%s}' % fields
        await transport.call(Request("/granary.messaging.v1.TopicService/Publish", body), deadline())
        outcomes.update(dict.fromkeys(batch))

    await _batch.write(items, key, send_batch)


def _encode_message(message: TopicMessage) -> bytes:
    data = message.data
    if not isinstance(data, (bytes, bytearray)):
        data = data.encode() if isinstance(data, str) else dumps(data, protobuf=False)
    fields = {"data": data, "key": message.key, "id": message.id, "headers": message.headers}
    return dumps(fields | {"deliverTime": message.deliver_time, "tombstone": message.tombstone})


def _result(fields: Mapping[str, Any]) -> Result:
    return Result(int(fields.get("seq", 0)), fields.get("position", ""), fields.get("duplicate", False))
