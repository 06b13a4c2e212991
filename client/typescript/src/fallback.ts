// Outcomes for payments without a reliable decision. The Go and Python clients have the same logic.
import { createHash } from 'node:crypto';
import type { Decision } from './app.js';
import { AlreadyExists, GranaryError, InvalidArgument } from './errors.js';

type Id = string | number | bigint;

export interface FallbackOptions {
  /** The sum that a key gets approved. Payments beyond it are reviewed. */
  allowance: number;
  /** The number of payments after which a key is declined. The default is 3. */
  payments?: number;
  /** How long a key is remembered after its last payment or decline. The default is a day. */
  periodMs?: number;
  /** The number of keys beyond which the oldest is forgotten. The default is 100,000. */
  maxKeys?: number;
}

export interface Payment {
  id: Id;
  /** An integer or its text, in the unit of the allowance. */
  amount: number | string | bigint;
  /** The keys by entity. Leave out those that many customers share, such as a shop. */
  keys: Record<string, Id | null | undefined>;
}

/** What is remembered of one key. */
interface Usage {
  expires: number;
  declined: boolean;
  spent: number;
  outcomes: Map<string, string>;
}

/** Limits what each key, such as a card, can spend while Granary cannot decide. Share one within a process. */
export class Fallback {
  readonly #options: Required<FallbackOptions>;
  readonly #usage = new Map<string, Usage>();

  constructor({ allowance, payments = 3, periodMs = 86_400_000, maxKeys = 100_000 }: FallbackOptions) {
    this.#options = { allowance, payments, periodMs, maxKeys };
  }

  /**
   * Returns the outcome to act on. Pass every decision and error of `App.decide`, so that declines are remembered. An
   * error that says the payment is wrong is thrown, as is one that is no `GranaryError`.
   */
  decide(result: Decision | Error, { id, amount, keys }: Payment): string {
    if (result instanceof InvalidArgument || result instanceof AlreadyExists) throw result;
    const present = Object.entries(keys).filter(([, key]) => text(key));
    const hashes = () => present.map(([entity, key]) => hash(entity, key!));
    if (result instanceof GranaryError) {
      const flooder = present.find(([entity]) => entity === result.overloaded);
      if (flooder) this.#renew(hash(flooder[0], flooder[1]!)).declined = true;
    } else if (result instanceof Error) {
      throw result;
    } else if (result.stopped || result.outcome === 'decline') {
      for (const key of hashes()) this.#renew(key).declined = true;
      return result.outcome;
    } else if (!result.degraded || result.outcome !== 'approve') {
      return result.outcome;
    }
    const units = Number(text(amount) || NaN);
    if (!present.length || !text(id) || !Number.isSafeInteger(units) || units < 0) return 'decline';
    return this.#spend(hashes(), hash(id, units), units);
  }

  #spend(keys: string[], payment: string, amount: number): string {
    const outcomes = keys.map((key) => this.#judge(this.#find(key), payment, amount));
    if (outcomes.includes('decline')) return 'decline';
    const outcome = outcomes.includes('review') ? 'review' : 'approve';
    for (const key of keys) {
      const usage = this.#renew(key);
      if (usage.outcomes.has(payment)) continue;
      usage.outcomes.set(payment, outcome);
      if (outcome === 'approve') usage.spent += amount;
    }
    return outcome;
  }

  #judge(usage: Usage, payment: string, amount: number): string {
    if (usage.declined) return 'decline';
    const earlier = usage.outcomes.get(payment);
    if (earlier) return earlier;
    if (usage.outcomes.size >= this.#options.payments) return 'decline';
    return amount <= this.#options.allowance - usage.spent ? 'approve' : 'review';
  }

  #find(key: string): Usage {
    const usage = this.#usage.get(key);
    if (usage && usage.expires > performance.now()) return usage;
    return { expires: 0, declined: false, spent: 0, outcomes: new Map() };
  }

  #renew(key: string): Usage {
    const usage = this.#find(key);
    usage.expires = performance.now() + this.#options.periodMs;
    this.#usage.delete(key); // a Map keeps the order of insertion
    this.#usage.set(key, usage);
    if (this.#usage.size > this.#options.maxKeys) this.#usage.delete(this.#usage.keys().next().value!);
    return usage;
  }
}

/** Reads a key as a node does, for which U+0085 is a space too. An absent one is empty. */
function text(value: Id | null | undefined): string {
  return `${value ?? ''}`.replaceAll('\u0085', ' ').trim();
}

/** Bounds the memory of a long key. */
function hash(first: Id, second: Id): string {
  const both = `${text(first)}\0${text(second)}`;
  return createHash('sha256').update(both).digest('base64');
}
