"""When a request is also sent to a second node."""

import math

# A burst of three windows is allowed, and then one in each interval.
_WINDOW = 1.0
_INTERVAL = 10.0
_BURST = 3


def hedge_delay(timeout: float) -> float:
    """Return how long a node may be silent before a call with this timeout is hedged."""
    return min(max(0.1, timeout / 4), 1.0)


class HedgeBudget:
    """Limits hedging to a tenth of the time, because in an overloaded cluster every node seems silent.

    It counts time and not calls, so that all the calls that wait for a paused node can leave it.
    """

    def __init__(self) -> None:
        self._open_until = self._refilled_at = -math.inf

    def allows(self, now: float) -> bool:
        if now < self._open_until:
            return True
        debt = max(self._refilled_at - now, 0) + _INTERVAL
        if debt > _BURST * _INTERVAL:
            return False
        self._open_until = now + _WINDOW
        self._refilled_at = now + debt
        return True
