import { untrack } from 'svelte';
import { SvelteMap } from 'svelte/reactivity';
import { Resource } from '../../lib/resource.svelte';
import { type Case, listCases } from './cases';

/** ListCases takes this many names. */
const maxKept = 100;

/** The cases that stay in the list after a verdict, so that it can be corrected. They follow later changes. */
export class KeptCases {
  readonly cases = new SvelteMap<string, Case>();

  constructor() {
    new Resource((signal) => untrack(() => this.#refresh(signal)), { every: 3, pausePerLoad: 5 });
  }

  add(c: Case) {
    this.cases.set(c.name, c);
    if (this.cases.size > maxKept) this.cases.delete([...this.cases.keys()][0]);
  }

  async #refresh(signal: AbortSignal) {
    const before = [...this.cases.values()];
    if (!before.length) return;
    const { cases = [] } = await listCases({ names: before.map((c) => c.name) }, signal);
    for (const { name } of before.filter((c) => this.cases.get(c.name) === c)) {
      const fresh = cases.find((c) => c.name === name);
      if (fresh) this.cases.set(name, fresh);
      else this.cases.delete(name);
    }
  }
}

/** Returns each case once, at its latest revision, because the requests for them overlap. */
export function latestOf(cases: Case[]): Case[] {
  const byRevision = cases.toSorted((a, b) => Number(BigInt(a.revision ?? 0) - BigInt(b.revision ?? 0)));
  return Object.values(Object.fromEntries(byRevision.map((c) => [c.name, c])));
}
