"""Calls and states of an app's scripted actors."""

import contextlib
from collections.abc import Mapping
from datetime import datetime
from typing import Any
from urllib.parse import urlencode

from ._batch import key_or_new
from ._blocking import blocking
from ._errors import DeadlineExceeded, GranaryError
from ._json import dumps, format_time
from ._transport import Request, Send, Transport, join_path

# Seconds for which a node waits for a deferred result.
_NODE_WAIT = 10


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


class Actor:
    """One scripted actor. Get one from `App.actor`."""

    def __init__(self, actor: AsyncActor) -> None:
        self._async = actor

    call = blocking(AsyncActor.call)
    state = blocking(AsyncActor.state)
