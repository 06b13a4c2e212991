// When a request is also sent to a second node.

/** A burst of three windows is allowed, and then one in each interval. */
const [windowMs, intervalMs, burst] = [1000, 10_000, 3];

/** Returns how long a node may be silent before a call with this timeout is hedged. */
export function hedgeDelayMs(timeoutMs: number): number {
  return Math.min(Math.max(100, timeoutMs / 4), 1000);
}

/**
 * Limits hedging to a tenth of the time, because in an overloaded cluster every node seems silent. It counts time and
 * not calls, so that all the calls that wait for a paused node can leave it.
 */
export class HedgeBudget {
  #openUntil = 0;
  #refilledAt = 0;

  allows(now: number): boolean {
    if (now < this.#openUntil) return true;
    const debt = Math.max(this.#refilledAt - now, 0) + intervalMs;
    if (debt > burst * intervalMs) return false;
    this.#openUntil = now + windowMs;
    this.#refilledAt = now + debt;
    return true;
  }
}
