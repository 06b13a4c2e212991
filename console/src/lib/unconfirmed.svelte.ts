import { ApiError, isTransient, newEventId } from './api';
import { session } from './session.svelte';

/** A call of a method, or an event of a type. */
export interface Write {
  name: string;
  json: string;
}

type Entry = Write & { id: string; principal: string; target: string; time: number };

const storageKey = 'granary.unconfirmed';

let entries = $state.raw<Entry[]>(JSON.parse(sessionStorage.getItem(storageKey) ?? '[]'));

function keep(kept: Entry[]) {
  entries = kept;
  sessionStorage.setItem(storageKey, JSON.stringify(kept));
}

const isOutcomeOfTurn = (error: unknown) =>
  error instanceof ApiError &&
  ['REJECTED', 'DEAD_LETTERED', 'SCRIPT_FAILED', 'ACTOR_DELETED'].includes(error.details.reason ?? '');

export const discardUnconfirmed = () => keep([]);

/** The writes to one target that may have taken effect. The tab keeps their ids, so that repeats are safe. */
export class Unconfirmed {
  #firstAttempt = $state<string>();

  /** After `windowSeconds`, the target may have forgotten an id. */
  constructor(
    readonly target: string,
    readonly windowSeconds = 24 * 3600,
  ) {}

  get writes() {
    const own = entries.filter(({ principal, target }) => principal === session.principal && target === this.target);
    return own.filter(({ id, time }) => id !== this.#firstAttempt && Date.now() - time < this.windowSeconds * 1000);
  }

  /** Attempts a write, with the id of an equal one whose outcome is unknown, or else with a new id. */
  async send<T>({ name, json }: Write, attempt: (id: string) => Promise<T>): Promise<T> {
    const earlier = this.writes.find((write) => write.name === name && write.json === json);
    const id = earlier?.id ?? newEventId();
    if (!earlier) {
      this.#firstAttempt = id;
      keep([...entries, { id, name, json, principal: session.principal, target: this.target, time: Date.now() }]);
    }
    try {
      const response = await attempt(id);
      this.discard(id);
      return response;
    } catch (error) {
      // A repeat that is refused before its turn, as for an expired credential, says nothing about the first attempt.
      const known = earlier ? isOutcomeOfTurn(error) : !isTransient(error);
      if (known) this.discard(id);
      throw error;
    } finally {
      this.#firstAttempt = undefined;
    }
  }

  discard = (id: string) => keep(entries.filter((entry) => entry.id !== id));
}
