"""Deadlines, retries and failover."""

import http.client
import json
import random
import ssl
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from ._credentials import Credentials, Token, load_tls
from ._errors import DeadlineExceeded, GranaryError, Unauthenticated, Unavailable, from_response, is_retryable
from ._node import Limits, Node, StaleConnection

T = TypeVar("T")

# The policy of docs/retry.json.
MAX_ATTEMPTS = 5
INITIAL_BACKOFF = 0.1
MAX_BACKOFF = 5.0
BACKOFF_MULTIPLIER = 3.0

# Seconds for which a node that did not answer ranks after those that answered with an error.
_QUARANTINE = 5.0


@dataclass(frozen=True)
class Request:
    path: str
    body: bytes | None = None
    idempotency_key: str | None = None
    parse: Callable[[bytes], Any] | None = None
    """Reads a successful response that is not one JSON object."""


Send = Callable[[Request], Any]


class Transport:
    """Sends idempotent requests to one node until it fails, and then to the node whose failure is the oldest."""

    def __init__(self, targets: Sequence[str], credentials: Credentials, timeout: float, max_attempts: int) -> None:
        self._nodes = [Node(target.strip(), credentials) for target in targets]
        if not self._nodes:
            raise ValueError("no target is given; pass HOST:PORT, such as 127.0.0.1:7080")
        self._token = Token(credentials)
        if load_tls(credentials) is None and self._token.get() and not all(n.is_loopback() for n in self._nodes):
            raise Unauthenticated(
                "refusing to send the token without TLS to an address other than loopback; set the cluster's CA file",
                "TLS_REQUIRED",
            )
        self.timeout = _check_timeout(timeout)
        self._max_attempts = max_attempts
        self._answered = False

    def deadlines(self, timeout: float | None) -> Callable[[], float]:
        """Return the deadline of each request of a call: the call's own, or else the default for each request."""
        if timeout is None:
            return lambda: time.monotonic() + self.timeout
        deadline = time.monotonic() + _check_timeout(timeout)
        return lambda: deadline

    def call(self, request: Request, timeout: float | None = None) -> Any:
        """Return the JSON of the response."""
        return self.retry(lambda send: send(request), self.deadlines(timeout)())

    def retry(self, attempt: Callable[[Send], T], deadline: float, *, wait: float = 0) -> T:
        """Repeat an attempt under the retry policy. A healthy node may take `wait` seconds longer than usual."""
        # A silent node gets only a part of a long timeout. That part doubles, so a slow call still completes.
        silence = min(max(1.0, (deadline - time.monotonic()) / 3), 10.0)
        attempts = 0
        unreachable: set[Node] = set()
        while True:
            node = min(self._nodes, key=lambda node: node.rank)
            if time.monotonic() >= deadline:
                raise DeadlineExceeded("the timeout passed before the call completed", "DEADLINE_EXCEEDED")
            try:
                result = attempt(self._sender(node, Limits(deadline, silence + wait)))
            except StaleConnection:
                continue
            except GranaryError as refusal:
                if not is_retryable(refusal):
                    raise
                error, node.rank = refusal, time.monotonic()
            except (OSError, http.client.HTTPException) as cause:
                node.rank = time.monotonic() + _QUARANTINE
                error = self._connection_error(node, cause, deadline)
                if not is_retryable(error):
                    raise error from None
                if isinstance(cause, TimeoutError):
                    silence *= 2
                unreachable.add(node)
                if min(self._nodes, key=lambda node: node.rank) not in unreachable:
                    continue  # as in gRPC, passing over a node that is down is not an attempt
            else:
                node.rank = 0
                return result
            attempts += 1
            pause = backoff(attempts, error.retry_after)
            if attempts >= self._max_attempts or time.monotonic() + pause >= deadline:
                raise error
            time.sleep(pause)
            unreachable.clear()

    def close(self) -> None:
        """Close the idle connections."""
        for node in self._nodes:
            node.close()

    def _sender(self, node: Node, limits: Limits) -> Send:
        def send(request: Request) -> Any:
            headers = {"Content-Type": "application/json", "User-Agent": "granary-python"}
            if token := self._token.get():
                headers["Authorization"] = f"Bearer {token}"
            if request.idempotency_key:
                headers["Idempotency-Key"] = request.idempotency_key
            status, retry_after, body = node.request(request.path, request.body, headers, limits)
            self._answered = True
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
            return DeadlineExceeded(f"{node.target} did not answer in time", "DEADLINE_EXCEEDED")
        # Once a node has answered, the settings are right, and one misconfigured node must not fail calls.
        rejected = type(cause) in (ssl.SSLError, ssl.SSLCertVerificationError) and "EOF" not in str(cause)
        if rejected and not self._answered:
            advice = "check that the node uses TLS, and the CA file and the client certificate"
            return Unauthenticated(f"TLS with {node.target} failed: {cause}; {advice}", "TLS_HANDSHAKE_FAILED")
        return Unavailable(f"cannot reach {node.target}: {cause}", "NODE_UNREACHABLE")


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
