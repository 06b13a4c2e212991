"""Calls and states of an app's scripted actors."""

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from urllib.parse import urlencode

from ._batch import key_or_new
from ._blocking import blocking
from ._errors import DeadlineExceeded, GranaryError
from ._json import dumps, format_time, parse_time
from ._transport import Request, Send, Transport, join_path

# Seconds for which a node waits for a deferred result.
_NODE_WAIT = 10


@dataclass(frozen=True)
class Pending:
    """What an actor waits for. "due", "time" and "deadline" are datetimes. "then" and "failure" may be absent."""

    timers: list[dict[str, Any]]
    """Each has "name", "due", "method" and "args"."""
    calls: list[dict[str, Any]]
    """Each has "actor", "method", "then" and "time"."""
    events: list[dict[str, Any]]
    """Those of ctx.send. Each has "event", "then", "time" and "failure"."""
    requests: list[dict[str, Any]]
    """Those of ctx.http. Each has "endpoint", "id", "then", "time", "deadline" and "failure"."""
    waiters: int
    """The number of callers that wait for a deferred result."""


def _with_times(item: dict[str, Any]) -> dict[str, Any]:
    return {name: parse_time(value) if name in ("due", "time", "deadline") else value for name, value in item.items()}


class AsyncActor:
    """One scripted actor. Get one from `App.actor`."""

    def __init__(self, transport: Transport, path: str) -> None:
        self._transport = transport
        self._path = path

    async def call(
        self,
        method: str,
        args: Mapping[str, object] | None = None,
        *,
        idempotency_key: str | None = None,
        timeout: float | None = None,
    ) -> Any:
        """Run a method once, and return its result, also if that is deferred.

        A rejection raises `FailedPrecondition` with the reason "REJECTED", and a failure of the script `Internal` with
        "SCRIPT_FAILED". Their `message` is the script's.
        """
        key = key_or_new(idempotency_key)
        request = Request(self._path + join_path(method), dumps({} if args is None else args, protobuf=False), key)

        async def attempt(send: Send) -> Any:
            while True:
                with contextlib.suppress(DeadlineExceeded):  # the node's wait has ended, not the call's
                    return await send(request)

        try:
            response = await self._transport.retry(attempt, self._transport.deadline(timeout), wait=_NODE_WAIT)
        except GranaryError as error:
            error.idempotency_key = key
            raise
        return response["result"]

    async def state(self, *, at: datetime | None = None, timeout: float | None = None) -> dict[str, Any]:
        """Return the state with the declared defaults, now or at a past journal time."""
        query = "" if at is None else "?" + urlencode({"at": format_time(at)})
        response = await self._transport.call(Request(self._path + query), self._transport.deadline(timeout))
        state: dict[str, Any] = response["state"]
        return state

    async def pending(self, *, timeout: float | None = None) -> Pending:
        """Return the timers, and the calls, events and HTTP requests that have no result yet."""
        response = await self._transport.call(Request(self._path), self._transport.deadline(timeout))

        def items(name: str) -> list[dict[str, Any]]:
            return [_with_times(item) for item in response.get(name, [])]

        return Pending(items("timers"), items("calls"), items("events"), items("requests"), response.get("waiters", 0))


class Actor:
    """One scripted actor. Get one from `App.actor`."""

    def __init__(self, actor: AsyncActor) -> None:
        self._async = actor

    call = blocking(AsyncActor.call)
    state = blocking(AsyncActor.state)
    pending = blocking(AsyncActor.pending)
