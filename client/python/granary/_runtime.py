"""The I/O that the client's logic needs.

That logic is written once, as coroutines that await nothing but a `Runtime`. `granary.Client` runs them in the calling
thread, and `granary.aio.Client` on an event loop.
"""

import ssl
from collections.abc import Callable, Coroutine
from contextlib import AbstractAsyncContextManager
from typing import Any, Protocol, TypeVar

T = TypeVar("T")

Step = Coroutine[Any, Any, T]
LoadTls = Callable[[], ssl.SSLContext | None]

# Seconds after which a host's next address is tried beside the earlier ones (RFC 8305).
NEXT_ADDRESS_DELAY = 0.25


class Connection(Protocol):
    async def write(self, data: bytes) -> None:
        """Send all the data."""

    async def read(self) -> bytes:
        """Return the next bytes, or none if the node has closed the connection."""

    def close(self) -> None:
        """Close without waiting."""


class Runtime(Protocol):
    async def connect(self, host: str, port: int, load_tls: LoadTls | None) -> Connection:
        """Open a connection. `load_tls` reads files, and is None for plaintext."""

    def connect_limit(self) -> AbstractAsyncContextManager[object]:
        """Return a new limit on the connections that are being opened at once, for the current owner."""

    async def sleep(self, seconds: float) -> None:
        """Wait. The duration may be infinite."""

    async def race(self, first: Step[T], second: Step[T]) -> T:
        """Run both until one returns or raises, and cancel the other. A cancelled one must not await again."""

    def every(self, seconds: float, action: Callable[[], Step[None]]) -> Callable[[], object]:
        """Repeat an action in the background, and return a function that stops it."""

    def owner(self) -> object:
        """Identify the process or event loop. Its connections are of no use in another one."""
