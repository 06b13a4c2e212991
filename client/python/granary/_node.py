"""HTTP connections to one node."""

import contextlib
import ipaddress
import re
import ssl
import time
from collections import deque
from collections.abc import Mapping
from typing import NamedTuple, NoReturn

from ._credentials import Credentials, load_tls
from ._http import Response, ResponseReader, encode_request
from ._runtime import Connection, Runtime

_MAX_IDLE = 64


class StaleConnection(ConnectionError):
    """The node had closed a pooled connection, which says nothing about its health."""


class Limits(NamedTuple):
    """Limits of one request: a time of `time.monotonic`, and the seconds for which the node may send nothing."""

    deadline: float
    silence: float


class _Timer:
    """Enforces the limits of one request."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._end = limits.deadline

    def restart(self) -> None:
        self._end = min(self._limits.deadline, time.monotonic() + self._limits.silence)

    async def expire(self, runtime: Runtime) -> NoReturn:
        self.restart()
        while (left := self._end - time.monotonic()) > 0:
            await runtime.sleep(left)
        raise TimeoutError("timed out")


class Node:
    """A thread-safe pool of connections to one address."""

    def __init__(self, target: str, credentials: Credentials, tls: bool, runtime: Runtime) -> None:
        match = re.fullmatch(r"(?:\[([\w:.%]+)\]|([\w.-]+)):(\d{1,5})", target, re.ASCII)
        if not match or not 0 < int(match[3]) < 65536:
            raise ValueError(f"the target {target!r} is not HOST:PORT, such as 127.0.0.1:7080")
        self.target = target
        self.rank = 0.0
        """Calls go to the node with the lowest rank."""
        self.answered_at = 0.0
        self._host: str = match[1] or match[2]
        self._port = int(match[3])
        self._credentials = credentials
        self._tls = tls
        self._runtime = runtime
        self._idle: deque[Connection] = deque()
        self._owner: object = None
        self._connect_limit = runtime.connect_limit()

    def is_loopback(self) -> bool:
        """Judge by the target and not the socket, which may lead to a local proxy."""
        try:
            return self._host == "localhost" or ipaddress.ip_address(self._host).is_loopback
        except ValueError:
            return False

    async def request(self, path: str, body: bytes | None, headers: Mapping[str, str], limits: Limits) -> Response:
        """Send a POST, or a GET if there is no body."""
        message, timer = encode_request(self.target, path, body, headers), _Timer(limits)
        try:
            return await self._runtime.race(self._exchange(message, timer), timer.expire(self._runtime))
        except OSError:
            self.close()  # the other connections are likely to be broken too
            raise

    def close(self) -> None:
        """Close the idle connections."""
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().close()

    async def _exchange(self, message: bytes, timer: _Timer) -> Response:
        connection, pooled = await self._acquire()

        async def receive() -> bytes:
            timer.restart()
            return await connection.read()

        try:
            with contextlib.suppress(ConnectionError):  # a node may refuse a request before it has read the body
                await connection.write(message)
            response = await ResponseReader(receive).read()
        except BaseException as error:
            connection.close()
            if pooled and isinstance(error, (ConnectionError, ssl.SSLError)):
                raise StaleConnection(str(error)) from error
            raise
        self.answered_at = time.monotonic()
        if response.reusable and len(self._idle) < _MAX_IDLE:
            self._idle.append(connection)
        else:
            connection.close()
        return response

    async def _acquire(self) -> tuple[Connection, bool]:
        """Return a connection, and whether it comes from the pool. Open ones are not limited, as pulls hold them."""
        if pooled := self._take():
            return pooled, True
        async with self._connect_limit:
            if pooled := self._take():  # another call has ended meanwhile
                return pooled, True
            return await self._runtime.connect(self._host, self._port, self._load_tls if self._tls else None), False

    def _take(self) -> Connection | None:
        owner = self._runtime.owner()
        if self._owner != owner:  # after a fork, two processes would read each other's responses
            self.close()
            self._owner = owner
            self._connect_limit = self._runtime.connect_limit()
        try:
            return self._idle.pop()
        except IndexError:
            return None

    def _load_tls(self) -> ssl.SSLContext | None:
        try:
            return load_tls(self._credentials)
        except ValueError as error:  # the files are being replaced
            raise ConnectionError(str(error)) from None
