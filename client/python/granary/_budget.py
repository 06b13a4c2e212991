"""The retry budget, which the Go and TypeScript clients share; see docs/reference/api.md."""

import math

RESERVE = 100
PER_SECOND = 10
PER_CALL = 0.1


class RetryBudget:
    """Limits the requests that a client adds to the load of an overloaded cluster.

    It has no lock, which a fork could leave held. A race between threads only miscounts a retry.
    """

    def __init__(self) -> None:
        self._spent = 0.0
        self._credited_at = -math.inf

    def count_call(self) -> None:
        self._spent = max(self._spent - PER_CALL, 0)

    def spend(self, now: float) -> bool:
        """Take one retry from the budget, if there is one."""
        self._spent = max(self._spent - (now - self._credited_at) * PER_SECOND, 0)
        self._credited_at = now
        if self._spent + 1 > RESERVE:
            return False
        self._spent += 1
        return True
