"""The runtime that runs coroutines in the calling thread, without an event loop.

A coroutine yields what it waits for, and `run` blocks until any of that is ready. It may be resumed early, so each wait
is a loop.
"""

import contextlib
import functools
import math
import os
import selectors
import socket
import ssl
import threading
import time
from collections.abc import AsyncIterator, Callable, Generator, Iterator
from typing import Any, Concatenate, NamedTuple, ParamSpec, TypeVar

from ._runtime import NEXT_ADDRESS_DELAY, Connection, LoadTls, Step

P = ParamSpec("P")
T = TypeVar("T")

# poll needs no descriptor of its own, and unlike select it takes descriptors above 1023. Windows lacks it.
_Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)
_LONGEST_POLL = 3600.0


class _Wait(NamedTuple):
    """A socket's readiness, or a time of `time.monotonic`."""

    sock: socket.socket | None = None
    event: int = 0
    until: float = math.inf


class _Suspend:
    """Awaiting it passes waits to `run`."""

    def __init__(self, waits: list[_Wait]) -> None:
        self._waits = waits

    def __await__(self) -> Generator[list[_Wait], None, None]:
        yield self._waits


def run(step: Step[T]) -> T:
    """Run a coroutine to its end."""
    try:
        waits = step.send(None)
        while True:
            try:
                _block(waits)
            except BaseException as interrupt:  # noqa: BLE001 (the coroutine cleans up after a KeyboardInterrupt)
                waits = step.throw(interrupt)
            else:
                waits = step.send(None)
    except StopIteration as end:
        result: T = end.value
        return result


def iterate(items: AsyncIterator[T]) -> Iterator[T]:
    """Run an asynchronous iterator."""

    async def take() -> T:
        return await anext(items)

    with contextlib.suppress(StopAsyncIteration):
        while True:
            yield run(take())


def blocking(method: Callable[Concatenate[Any, P], Step[T]]) -> Callable[Concatenate[Any, P], T]:
    """Return the blocking form of a method, for a class that keeps the method's object in `_async`."""

    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._async, *args, **kwargs))

    return call


class BlockingRuntime:
    """Implements `Runtime` for `run`."""

    async def connect(self, host: str, port: int, load_tls: LoadTls | None) -> Connection:
        tls = load_tls() if load_tls else None
        connection = await _connect_to_any(host, port)
        if tls:
            await connection.start_tls(tls, host)
        return connection

    def connect_limit(self) -> contextlib.nullcontext[None]:
        return contextlib.nullcontext()  # the number of threads is the limit

    async def sleep(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            await _Suspend([_Wait(until=until)])

    async def race(self, first: Step[T], second: Step[T]) -> T:
        with contextlib.closing(first), contextlib.closing(second):
            try:
                while True:
                    await _Suspend(first.send(None) + second.send(None))
            except StopIteration as end:
                result: T = end.value
                return result

    def every(self, seconds: float, action: Callable[[], Step[None]]) -> Callable[[], object]:
        stopped = threading.Event()

        def repeat() -> None:
            while not stopped.wait(seconds):
                run(action())

        threading.Thread(target=repeat, name="granary-lease", daemon=True).start()
        return stopped.set

    def owner(self) -> object:
        return os.getpid()


class _Socket:
    """Implements `Connection` with a non-blocking socket."""

    def __init__(self, sock: socket.socket) -> None:
        self._sock = sock

    async def start_tls(self, tls: ssl.SSLContext, host: str) -> None:
        try:
            self._sock = tls.wrap_socket(self._sock, server_hostname=host, do_handshake_on_connect=False)
            await self._when_ready(self._sock.do_handshake, selectors.EVENT_READ)
        except BaseException:
            self.close()
            raise

    async def write(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            sent = await self._when_ready(functools.partial(self._sock.send, rest), selectors.EVENT_WRITE)
            rest = rest[sent:]

    async def read(self) -> bytes:
        await _Suspend([_Wait(until=0)])  # lets the deadline end a response that never pauses
        return await self._when_ready(lambda: self._sock.recv(1 << 16), selectors.EVENT_READ)

    def close(self) -> None:
        self._sock.close()

    async def _when_ready(self, operation: Callable[[], T], event: int) -> T:
        while True:
            try:
                return operation()
            except BlockingIOError:
                needed = event
            except ssl.SSLWantReadError:
                needed = selectors.EVENT_READ
            except ssl.SSLWantWriteError:
                needed = selectors.EVENT_WRITE
            await _Suspend([_Wait(self._sock, needed)])


async def _connect_to_any(host: str, port: int) -> _Socket:
    """Return the first connection to one of a host's addresses. A silent address only delays the next."""
    addresses = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    attempts: list[Step[_Socket]] = []
    next_start = 0.0
    with contextlib.ExitStack() as cleanup:
        while True:
            if addresses and time.monotonic() >= next_start:
                family, _, _, _, address = addresses.pop(0)
                attempts.append(_connect(family, address))
                cleanup.callback(attempts[-1].close)
                next_start = time.monotonic() + NEXT_ADDRESS_DELAY
            waits: list[_Wait] = []
            for attempt in attempts.copy():
                try:
                    waits += attempt.send(None)
                except StopIteration as end:
                    connection: _Socket = end.value
                    return connection
                except OSError:
                    attempts.remove(attempt)
                    next_start = 0
                    if not attempts and not addresses:
                        raise
            await _Suspend([*waits, _Wait(until=next_start if addresses else math.inf)])


async def _connect(family: int, address: Any) -> _Socket:
    sock = socket.socket(family)
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(BlockingIOError):
            sock.connect(address)
        connected = _Wait(sock, selectors.EVENT_WRITE)
        while not _block([connected, _Wait(until=0)]):
            await _Suspend([connected])
        if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
    except BaseException:
        sock.close()
        raise
    return _Socket(sock)


def _block(waits: list[_Wait]) -> bool:
    """Block until one of the waits is over, and return whether a socket is ready."""
    seconds = min(wait.until for wait in waits) - time.monotonic()
    seconds = min(max(seconds, 0), _LONGEST_POLL)
    with _Selector() as selector:
        for wait in waits:
            if wait.sock:
                selector.register(wait.sock, wait.event)
        if selector.get_map():
            return bool(selector.select(seconds))
    if seconds:
        time.sleep(seconds)
    return False
