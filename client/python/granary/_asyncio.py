"""The runtime that runs coroutines on the current asyncio event loop."""

import asyncio
import contextlib
from collections.abc import Callable
from typing import Any, TypeVar

from ._runtime import NEXT_ADDRESS_DELAY, Connection, LoadTls, Step

T = TypeVar("T")

# A burst of calls would otherwise spend its time in handshakes, instead of sharing the first connections.
_MAX_CONNECTING = 8


class AsyncioRuntime:
    """Implements `Runtime`."""

    async def connect(self, host: str, port: int, load_tls: LoadTls | None) -> Connection:
        tls = await asyncio.to_thread(load_tls) if load_tls else None
        options: dict[str, Any] = {}
        if isinstance(asyncio.get_running_loop(), asyncio.BaseEventLoop):  # uvloop refuses the option
            options["happy_eyeballs_delay"] = NEXT_ADDRESS_DELAY
        reader, writer = await asyncio.open_connection(host, port, ssl=tls, **options)
        return _Stream(reader, writer)

    def connect_limit(self) -> asyncio.Semaphore:
        return asyncio.Semaphore(_MAX_CONNECTING)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(min(seconds, 1e9))  # some event loops refuse infinity

    async def race(self, first: Step[T], second: Step[T]) -> T:
        tasks = [asyncio.create_task(first), asyncio.create_task(second)]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        return next(task for task in tasks if task in done).result()

    def every(self, seconds: float, action: Callable[[], Step[None]]) -> Callable[[], object]:
        async def repeat() -> None:
            while True:
                await asyncio.sleep(seconds)
                await action()

        return asyncio.create_task(repeat(), name="granary-lease").cancel

    def owner(self) -> object:
        return asyncio.get_running_loop()


class _Stream:
    """Implements `Connection`."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    async def write(self, data: bytes) -> None:
        if self._writer.is_closing():
            raise ConnectionResetError("the connection is closed")
        self._writer.write(data)  # without a drain, an early refusal is read while the body is still being sent

    async def read(self) -> bytes:
        return await self._reader.read(1 << 20)

    def close(self) -> None:
        with contextlib.suppress(RuntimeError):  # its event loop is closed
            self._writer.transport.abort()
