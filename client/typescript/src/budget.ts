// The retry budget, which the Go and Python clients share; see docs/reference/api.md.

const [reserve, perSecond, perCall] = [100, 10, 0.1];

/** Limits the requests that a client adds to the load of an overloaded cluster. */
export class RetryBudget {
  #spent = 0;
  #creditedAt = -Infinity;

  countCall(): void {
    this.#spent = Math.max(this.#spent - perCall, 0);
  }

  /** Takes one retry from the budget, if there is one. */
  spend(now: number): boolean {
    this.#spent = Math.max(this.#spent - ((now - this.#creditedAt) / 1000) * perSecond, 0);
    this.#creditedAt = now;
    if (this.#spent + 1 > reserve) return false;
    this.#spent++;
    return true;
  }
}
