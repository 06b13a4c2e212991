"""Outcomes for payments without a reliable decision. The Go and TypeScript clients have the same logic."""

import hashlib
import os
import threading
import time
from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass, field

from ._app import Decision, Id
from ._errors import AlreadyExists, GranaryError, InvalidArgument

_lock = threading.Lock()
if hasattr(os, "register_at_fork"):  # a fork must not leave the lock held
    os.register_at_fork(before=_lock.acquire, after_in_parent=_lock.release, after_in_child=_lock.release)


@dataclass
class _Usage:
    """What is remembered of one key."""

    expires: float = 0
    declined: bool = False
    spent: int = 0
    outcomes: dict[bytes, str] = field(default_factory=dict)


class Fallback:
    """Limits what each key, such as a card, can spend while Granary cannot decide. Share one within a process.

    A key gets up to `payments` payments, which are approved up to `allowance` in all, and reviewed beyond that. It gets
    none after a decline. It is forgotten `period` seconds after its last payment or decline, or once `max_keys` others
    are newer.
    """

    def __init__(self, allowance: int, *, payments: int = 3, period: float = 86400, max_keys: int = 100_000) -> None:
        self._allowance, self._payments, self._period, self._max_keys = allowance, payments, period, max_keys
        self._usage: OrderedDict[bytes, _Usage] = OrderedDict()

    def decide(
        self, result: Decision | GranaryError, *, id: Id, amount: float | str, keys: Mapping[str, Id | float | None]
    ) -> str:
        """Return the outcome to act on. Pass every decision and error of `App.decide`, so that declines are remembered.

        `keys` has the payment's keys by entity. Leave out those that many customers share, such as a shop. An error
        that says the payment is wrong is raised.
        """
        if isinstance(result, (InvalidArgument, AlreadyExists)):
            raise result
        if isinstance(result, Decision) and not _declines(result) and not _doubtful(result):
            return result.outcome
        hashes = {entity: _hash(entity, _text(key)) for entity, key in keys.items() if _text(key)}
        units = _units(amount)
        with _lock:
            if isinstance(result, Decision) and _declines(result):
                for key in hashes.values():
                    self._renew(key).declined = True
                return result.outcome
            if isinstance(result, GranaryError) and result.overloaded in hashes:
                self._renew(hashes[result.overloaded]).declined = True
            if not hashes or not _text(id) or units < 0:
                return "decline"
            return self._spend(list(hashes.values()), _hash(_text(id), units), units)

    def _spend(self, keys: list[bytes], payment: bytes, amount: int) -> str:
        outcomes = {self._judge(self._find(key), payment, amount) for key in keys}
        if "decline" in outcomes:
            return "decline"
        outcome = "review" if "review" in outcomes else "approve"
        for usage in map(self._renew, keys):
            if payment not in usage.outcomes:
                usage.outcomes[payment] = outcome
                usage.spent += amount if outcome == "approve" else 0
        return outcome

    def _judge(self, usage: _Usage, payment: bytes, amount: int) -> str:
        if usage.declined:
            return "decline"
        if payment in usage.outcomes:
            return usage.outcomes[payment]
        if len(usage.outcomes) >= self._payments:
            return "decline"
        return "approve" if amount <= self._allowance - usage.spent else "review"

    def _find(self, key: bytes) -> _Usage:
        usage = self._usage.get(key)
        return usage if usage and usage.expires > time.monotonic() else _Usage()

    def _renew(self, key: bytes) -> _Usage:
        usage = self._usage[key] = self._find(key)
        usage.expires = time.monotonic() + self._period
        self._usage.move_to_end(key)
        if len(self._usage) > self._max_keys:
            self._usage.popitem(last=False)
        return usage


def _declines(decision: Decision) -> bool:
    return decision.stopped or decision.outcome == "decline"


def _doubtful(decision: Decision) -> bool:
    return decision.degraded and decision.outcome == "approve"


def _text(value: object) -> str:
    """Read a key as a node does. An absent one is empty."""
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    return "" if value is None else str(value).strip()


def _units(amount: object) -> int:
    """Return -1 for an amount that is not whole."""
    try:
        number = float(str(amount))
    except ValueError:
        return -1
    return int(number) if number.is_integer() else -1


def _hash(first: object, second: object) -> bytes:
    """Bound the memory of a long key."""
    return hashlib.sha256(f"{first}\0{second}".encode(errors="surrogatepass")).digest()
