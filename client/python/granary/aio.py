"""The asyncio client. Its calls are those of `granary.Client`, with the same values and errors."""

import asyncio
import functools
from collections.abc import AsyncGenerator, Iterable

from ._actor import AsyncActor as Actor
from ._app import AsyncApp as App
from ._asyncio import AsyncioRuntime
from ._client import Calls
from ._consumer import Consumer, Deliveries, Delivery

__all__ = ["Actor", "App", "Batch", "Client", "Message"]


class Message(Delivery):
    """A delivered message. Await `ack` or `nack` before taking the next one."""

    async def ack(self, *, timeout: float | None = None) -> bool:
        """Acknowledge durably. False means that the lease was lost, so the message is delivered again."""
        return await self._ack(timeout)

    async def nack(
        self, reason: str = "", *, delay: float | None = None, dead_letter: bool = False, timeout: float | None = None
    ) -> None:
        """Report a failed attempt. The message returns after `delay` seconds, or the subscription's backoff."""
        await self._nack(reason, delay, dead_letter, timeout)


class Batch(Deliveries[Message]):
    """The messages of one pull. Await `ack` before taking the next batch."""

    async def ack(self, messages: Iterable[Message] | None = None, *, timeout: float | None = None) -> bool:
        """Acknowledge some messages durably in one call, as `granary.Batch.ack` does."""
        return await self._ack(messages, timeout)


class Client(Calls):
    """A client of a cluster for the tasks of one event loop. It connects at the first call.

    Cancelling a call closes its connection. A cancelled write may still take effect.
    """

    _runtime = AsyncioRuntime()

    @functools.cached_property
    def _consumers(self) -> dict[Consumer[Message], asyncio.Lock]:
        return {}

    async def __aenter__(self) -> "Client":  # noqa: PYI034 (typing.Self needs Python 3.11)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """End the consumers, and close the idle connections."""
        try:
            await asyncio.gather(*(self._close_consumer(*pair) for pair in self._consumers.items()))
        finally:
            self._transport.close()

    def app(self, name: str) -> App:
        """Return a handle for an app, without calling the cluster."""
        return App(self._transport, name)

    async def consume(
        self,
        subscription: str,
        *,
        max_messages: int = 100,
        idle_timeout: float | None = None,
        stop: asyncio.Event | None = None,
    ) -> AsyncGenerator[Message, None]:
        """Yield the messages of a subscription, as `granary.Client.consume` does.

        After a `break` or an exception, asyncio nacks and releases the messages in the background, and `close` waits
        for that.
        """
        consumer = Consumer(self._transport, Message, subscription, max_messages, idle_timeout, stop)
        closing = self._consumers[consumer] = asyncio.Lock()
        try:
            while messages := await consumer.next(1):
                yield messages[0]
        finally:
            await self._close_consumer(consumer, closing)

    async def consume_batches(
        self,
        subscription: str,
        *,
        max_messages: int = 100,
        idle_timeout: float | None = None,
        stop: asyncio.Event | None = None,
    ) -> AsyncGenerator[Batch, None]:
        """Like `consume`, but yield up to `max_messages` at a time, which one call can acknowledge."""
        consumer = Consumer(self._transport, Message, subscription, max_messages, idle_timeout, stop)
        closing = self._consumers[consumer] = asyncio.Lock()
        try:
            while messages := await consumer.next():
                yield Batch(messages)
        finally:
            await self._close_consumer(consumer, closing)

    async def _close_consumer(self, consumer: Consumer[Message], closing: asyncio.Lock) -> None:
        async with closing:  # a release must not overtake the nack
            try:
                await consumer.close()
            finally:
                self._consumers.pop(consumer, None)
