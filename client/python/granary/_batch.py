"""Writes of any size: splitting, idempotency keys and partial failures."""

import copy
import re
import uuid
from collections.abc import Awaitable, Callable, Iterator, Sequence

from ._errors import GranaryError

# A request may have 1,000 events, and decisions with 1,000,000 values, of which one event has up to 1,280.
MAX_ITEMS = 500
# A request may have 4 MiB, also as protobuf, which can be larger than the JSON.
MAX_BYTES = 1 << 20


def key_or_new(key: str | None) -> str:
    """Check a caller's idempotency key, or generate one."""
    if key is None:
        return uuid.uuid4().hex
    if not re.fullmatch(r"[!-~]{1,128}", str(key)):
        raise ValueError("an idempotency key must have 1 to 128 printable ASCII characters and no spaces")
    return str(key)


def join(items: Sequence[bytes], indexes: Sequence[int]) -> bytes:
    """Return a JSON array of some of the encoded items."""
    return b"[" + b",".join(items[i] for i in indexes) + b"]"


async def write(
    items: Sequence[bytes], key: str, send: Callable[[range, dict[int, GranaryError | None]], Awaitable[None]]
) -> None:
    """Call `send` for each batch, in order, and raise the first failure, if any.

    `send` records the final outcome of each item, with None for success. If it raises, no later batch is sent.
    """
    outcomes: dict[int, GranaryError | None] = {}
    for batch in split(items):
        try:
            await send(batch, outcomes)
        except GranaryError as error:
            _renumber(error, batch.start)
            raise _with_failures(error, {i: outcomes.get(i, error) for i in range(len(items))}, key) from None
    for _, outcome in sorted(outcomes.items()):
        if outcome:
            raise _with_failures(outcome, outcomes, key)


def split(items: Sequence[bytes], most: int = MAX_ITEMS) -> Iterator[range]:
    """Yield the indexes of each batch."""
    start = size = 0
    for i, item in enumerate(items):
        if i > start and (i - start == most or size + len(item) > MAX_BYTES):
            yield range(start, i)
            start, size = i, 0
        size += len(item)
    if items:
        yield range(start, len(items))


def _renumber(error: GranaryError, start: int) -> None:
    """Make the node's message count from the start of the input instead of the batch."""
    error.message = re.sub(r"^(events|messages)\[(\d+)", lambda m: f"{m[1]}[{int(m[2]) + start}", error.message)


def _with_failures(cause: GranaryError, outcomes: dict[int, GranaryError | None], key: str) -> GranaryError:
    error = copy.copy(cause)
    error.failures = {i: outcome for i, outcome in sorted(outcomes.items()) if outcome}
    error.idempotency_key = key
    return error
