"""Deadlines, retries, hedges and failover."""

import json
import math
import random
import ssl
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar
from urllib.parse import quote

from ._budget import RetryBudget
from ._credentials import Credentials, Token, load_tls
from ._errors import (
    DeadlineExceeded,
    GranaryError,
    ResourceExhausted,
    Unauthenticated,
    Unavailable,
    from_response,
    is_retryable,
)
from ._hedge import HedgeBudget, hedge_delay
from ._node import Limits, Node, StaleConnection
from ._runtime import Runtime

T = TypeVar("T")

# The policy of docs/retry.json.
MAX_ATTEMPTS = 5
INITIAL_BACKOFF = 0.1
MAX_BACKOFF = 5.0
BACKOFF_MULTIPLIER = 3.0

# Seconds for which a node that did not answer ranks after those that answered with an error.
_QUARANTINE = 5.0
# Seconds of silence after which a connection may be lost. Until then, a second request to the same node only adds load.
_LONG_SILENCE = 10.0
# The largest value of the header Connect-Timeout-Ms.
_MAX_TIMEOUT_MS = 10**10 - 1


@dataclass(frozen=True)
class Request:
    path: str
    body: bytes | None = None
    idempotency_key: str | None = None
    parse: Callable[[bytes], Any] | None = None
    """Reads a successful response that is not one JSON object."""


def join_path(*parts: str) -> str:
    """Put a slash before each part, and escape it so that it stays one segment."""
    return "".join("/" + quote(part, safe="").replace(".", "%2E") for part in parts)


Send = Callable[[Request], Awaitable[Any]]


@dataclass
class _Work(Generic[T]):
    """An attempt to repeat. A hedge shares the count of failures."""

    attempt: Callable[[Send], Awaitable[T]]
    deadline: float
    failures: int = 0
    hedge_error: GranaryError | None = None
    """It counts only if the first attempt times out, because the hedge's node may lack a token or a release."""


class Transport:
    """Sends idempotent requests to one node until it fails, and then to the node whose failure is the oldest."""

    def __init__(
        self, runtime: Runtime, targets: Sequence[str], credentials: Credentials, timeout: float, max_attempts: int
    ) -> None:
        tls = load_tls(credentials) is not None
        self.runtime = runtime
        self._nodes = [Node(target.strip(), credentials, tls, runtime) for target in targets]
        if not self._nodes:
            raise ValueError("no target is given; pass HOST:PORT, such as 127.0.0.1:7080")
        self._token = Token(credentials)
        if not tls and self._token.get() and not all(n.is_loopback() for n in self._nodes):
            raise Unauthenticated(
                "refusing to send the token without TLS to an address other than loopback; set the cluster's CA file",
                "TLS_REQUIRED",
            )
        self.timeout = _check_timeout(timeout)
        self._max_attempts = max_attempts
        self._hedges = HedgeBudget()
        self._retries = RetryBudget()

    def deadlines(self, timeout: float | None) -> Callable[[], float]:
        """Return the deadline of each request of a call: the call's own, or else the default for each request."""
        if timeout is None:
            return lambda: time.monotonic() + self.timeout
        deadline = time.monotonic() + _check_timeout(timeout)
        return lambda: deadline

    def deadline(self, timeout: float | None) -> float:
        """Return the deadline of a call that has one request."""
        return self.deadlines(timeout)()

    async def call(self, request: Request, deadline: float, *, hedge: bool = True) -> Any:
        """Send a request under the retry policy, and return the JSON of the response."""
        return await self.retry(lambda send: send(request), deadline, hedge=hedge)

    async def retry(
        self, attempt: Callable[[Send], Awaitable[T]], deadline: float, *, wait: float = 0, hedge: bool = True
    ) -> T:
        """Repeat an attempt under the retry policy. A healthy node may take `wait` seconds longer than usual.

        `hedge` is False if it must not run on two nodes at once: it is costly, or a late copy would undo later calls.
        """
        # A silent node gets only a part of a long timeout. That part doubles, so a slow call still completes.
        silence = min(max(1.0, (deadline - time.monotonic()) / 3), _LONG_SILENCE)
        if len(self._nodes) == 1:
            silence = _LONG_SILENCE
        self._retries.count_call()
        return await self._repeat(_Work(attempt, deadline), self._nodes, Limits(deadline, silence + wait), hedge)

    def close(self) -> None:
        """Close the idle connections."""
        for node in self._nodes:
            node.close()

    async def _repeat(self, work: _Work[T], nodes: Sequence[Node], limits: Limits, hedge: bool) -> T:
        untried = set(nodes)
        unreachable: set[Node] = set()
        while True:
            node = _best(nodes)
            if time.monotonic() >= limits.deadline:
                raise DeadlineExceeded("the timeout passed before the call completed", "DEADLINE_EXCEEDED")
            untried.discard(node)
            try:
                if not hedge:
                    silence = limits.silence if untried else max(limits.silence, _LONG_SILENCE)
                    return await self._attempt(work, node, Limits(limits.deadline, silence))
                # The first attempt lasts until the deadline, because its node may only be slow.
                first = self._attempt(work, node, Limits(limits.deadline, math.inf))
                return await self.runtime.race(first, self._hedge(work, node, limits))
            except StaleConnection:
                continue
            except GranaryError as refusal:
                if not is_retryable(refusal):
                    raise
                error, node.rank = refusal, time.monotonic()
            except OSError as cause:
                node.rank = time.monotonic() + _QUARANTINE
                error = self._connection_error(node, cause, limits.deadline)
                if not is_retryable(error):
                    raise work.hedge_error or error from None
                if isinstance(cause, TimeoutError):
                    limits = Limits(limits.deadline, 2 * limits.silence)
                unreachable.add(node)
                if _best(nodes) not in unreachable:
                    continue  # as in gRPC, passing over a node that is down is not an attempt
            work.failures += 1
            pause = backoff(work.failures, error.retry_after)
            if work.failures >= self._max_attempts or time.monotonic() + pause >= limits.deadline:
                raise error
            if isinstance(error, ResourceExhausted) and not self._retries.spend(time.monotonic()):
                raise error
            await self.runtime.sleep(pause)
            unreachable.clear()

    async def _attempt(self, work: _Work[T], node: Node, limits: Limits) -> T:
        result = await work.attempt(self._sender(node, limits, work.deadline))
        node.rank = 0
        return result

    async def _hedge(self, work: _Work[T], node: Node, limits: Limits) -> T:
        """Get a result from the other nodes once this one is silent. If they fail, wait for ever."""
        await self._await_silence(node, limits)
        others = [other for other in self._nodes if other is not node]
        if not others:  # a new connection may reach the node, or another one behind a load balancer
            node.close()
            others = [node]
        try:
            # The first attempt reports the deadline, so that its node gets the blame.
            result = await self._repeat(work, others, Limits(limits.deadline + 1, limits.silence), hedge=False)
        except GranaryError as error:
            if not is_retryable(error) and error.reason != "TLS_HANDSHAKE_FAILED":
                work.hedge_error = error
            await self.runtime.sleep(math.inf)
            raise
        node.rank = time.monotonic() + _QUARANTINE
        return result

    async def _await_silence(self, node: Node, limits: Limits) -> None:
        started = time.monotonic()
        pause = delay = hedge_delay(limits.deadline - started)
        while True:
            await self.runtime.sleep(pause)
            now = time.monotonic()
            silent = now - max(started, node.answered_at)  # a node that answers other calls is not paused
            if silent >= delay and len(self._nodes) > 1 and self._hedges.allows(now):
                return
            if now - started >= limits.silence and self._retries.spend(now):
                return
            pause = delay - silent if silent < delay else delay

    def _sender(self, node: Node, limits: Limits, deadline: float) -> Send:
        async def send(request: Request) -> Any:
            headers = {"Content-Type": "application/json", "User-Agent": "granary-python"}
            left_ms = math.ceil(1000 * (deadline - time.monotonic()))
            headers["Connect-Timeout-Ms"] = str(min(max(left_ms, 1), _MAX_TIMEOUT_MS))
            if token := self._token.get():
                headers["Authorization"] = f"Bearer {token}"
            if request.idempotency_key:
                headers["Idempotency-Key"] = request.idempotency_key
            status, retry_after, body, _ = await node.request(request.path, request.body, headers, limits)
            if status == 504 and time.monotonic() >= deadline:
                raise TimeoutError("timed out")  # the node's copy of the deadline has fired first
            if status == 200 and request.parse:
                return request.parse(body)
            try:
                result = json.loads(body)
            except ValueError:
                result = None
            if isinstance(result, Mapping) and (status == 200 or (status == 409 and "conflicts" in result)):
                return result
            raise from_response(status, retry_after, body)

        return send

    def _connection_error(self, node: Node, cause: Exception, deadline: float) -> GranaryError:
        if time.monotonic() >= deadline:
            message = f"{node.target} did not answer in time; a write may still take effect"
            return DeadlineExceeded(message, "DEADLINE_EXCEEDED")
        # Once a node has answered, the settings are right, and one misconfigured node must not fail calls.
        rejected = type(cause) in (ssl.SSLError, ssl.SSLCertVerificationError) and "EOF" not in str(cause)
        if rejected and not any(other.answered_at for other in self._nodes):
            advice = "check that the node uses TLS, and the CA file and the client certificate"
            return Unauthenticated(f"TLS with {node.target} failed: {cause}; {advice}", "TLS_HANDSHAKE_FAILED")
        return Unavailable(f"cannot reach {node.target}: {cause}", "NODE_UNREACHABLE")


def _best(nodes: Sequence[Node]) -> Node:
    return min(nodes, key=lambda node: node.rank)


def backoff(attempts: int, retry_after: float | None) -> float:
    """Return the pause after so many attempts. A node's own delay grows as in its grpc-retry-pushback-ms trailer."""
    exponent = min(attempts - 1, 10)
    if retry_after:
        return max(retry_after, min(retry_after * 4.0**exponent, MAX_BACKOFF)) * random.uniform(1, 1.2)
    return min(INITIAL_BACKOFF * BACKOFF_MULTIPLIER**exponent, MAX_BACKOFF) * random.uniform(0.8, 1.2)


def _check_timeout(timeout: float) -> float:
    if not 0 < timeout < 1e9:
        raise ValueError(f"the timeout must be a positive, finite number of seconds; got {timeout}")
    return timeout
