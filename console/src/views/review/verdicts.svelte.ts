// A verdict names the revision of its case that the reviewer has seen, so that it replaces no other one unnoticed.
import { untrack } from 'svelte';
import { ApiError } from '../../lib/api';
import { words } from '../../lib/format';
import { type Case, getCase, isOpen, type Mark, markCase, subjectOf, toState } from './cases';

/** Says who has given a case its state. */
export function changeText(c: Case): string {
  if (c.contradiction) return `${c.id} is open again, because a label contradicts its verdict.`;
  if (isOpen(c) || !c.state) return `${c.id} no longer has a verdict.`;
  if (c.state === toState('failed')) return `${c.id} was closed, because its payment has failed.`;
  const who = c.reviewerName ?? c.reviewer ?? (c.name ? 'A label' : 'A label or another reviewer');
  return `${who} has marked ${c.id} as ${words(c.state, 'STATE_')}${c.note ? `: “${c.note}”` : ''}.`;
}

/** The refusal of a verdict, with the case as it is now. */
export class CaseChanged extends Error {
  constructor(readonly current: Case) {
    super(`${changeText(current)} Your verdict was not stored. To overrule that, mark the case again.`);
  }
}

/** Explains why some of several verdicts have failed. */
export function reasonsOf(errors: Error[]): string {
  const changes = errors.flatMap((error) => (error instanceof CaseChanged ? changeText(error.current) : []));
  const other = errors.find((error) => !(error instanceof CaseChanged));
  return [...changes, changes.length ? 'To overrule that, mark them again.' : '', other?.message].join(' ').trim();
}

const identityOf = (c?: Case) => c && JSON.stringify(subjectOf(c));
const revisionOf = (c?: Case) => BigInt(c?.revision ?? 0);

/** Gives verdicts, and tracks what the reviewer has seen of the case on the screen. */
export class Verdicts {
  /**
   * The case on the screen, as the reviewer has opened it, marked it, or been shown it by a refusal. A later change
   * does not count as seen, because its notice may be scrolled out of view or have only just appeared.
   */
  seen = $state.raw<Case>();
  #shown: () => Case | undefined;
  #pending = $state(0);

  constructor(shown: () => Case | undefined) {
    this.#shown = shown;
    $effect(() => {
      const c = shown();
      if (identityOf(c) !== identityOf(untrack(() => this.seen))) this.seen = c;
    });
  }

  /** Describes a change that someone else has made while the case was on the screen. */
  get news(): string {
    const c = this.#shown();
    const isNews = c && identityOf(c) === identityOf(this.seen) && revisionOf(c) > revisionOf(this.seen);
    return isNews && !this.#pending ? changeText(c) : '';
  }

  #acceptIfShown(c: Case) {
    if (identityOf(c) === identityOf(this.seen)) this.seen = c;
    return c;
  }

  /** Returns the marked case. Throws CaseChanged unless the case still has the revision of `seen`. */
  async give(seen: Case, mark: Mark, note: string): Promise<Case> {
    this.#pending++;
    try {
      const { revision } = await markCase(seen, mark, note);
      return this.#acceptIfShown({ ...seen, state: toState(mark), revision, contradiction: undefined });
    } catch (error) {
      if (!(error instanceof ApiError) || error.details.reason !== 'CASE_CHANGED') throw error;
      throw new CaseChanged(this.#acceptIfShown((await getCase(subjectOf(seen))).case));
    } finally {
      this.#pending--;
    }
  }
}
