// Writes of any size: splitting, idempotency keys and partial failures.
import { randomUUID } from 'node:crypto';
import { GranaryError } from './errors.js';
import type { WriteOptions } from './options.js';
import { fromStatus } from './status.js';

/** A request may have 1,000 events, and decisions with 1,000,000 values, of which one event has up to 1,280. */
const maxItems = 500;
/** A request may have 4 MiB, also as protobuf, which can be larger than the JSON. */
const maxBytes = 1 << 20;

/** The final outcomes of items by their index, with null for success. */
export type Outcomes = Map<number, GranaryError | null>;

/** Checks a caller's idempotency key, or generates one. */
export function keyOrNew({ idempotencyKey: key = randomUUID() }: WriteOptions): string {
  if (!/^[!-~]{1,128}$/.test(key)) {
    throw new TypeError('an idempotency key must have 1 to 128 printable ASCII characters and no spaces');
  }
  return key;
}

/** Returns a JSON array of some of the encoded items. */
export function join(items: string[], indexes: number[]): string {
  return `[${indexes.map((i) => items[i]).join()}]`;
}

/**
 * Calls `send` with the indexes of each batch, in order, and throws the first failure, if any. `send` records the
 * outcomes. If it throws, no later batch is sent.
 */
export async function write(
  items: string[],
  key: string,
  send: (batch: number[], outcomes: Outcomes) => Promise<void>,
) {
  const outcomes: Outcomes = new Map();
  let fatal: GranaryError | undefined;
  for (const batch of split(items)) {
    try {
      await send(batch, outcomes);
    } catch (error) {
      if (!(error instanceof GranaryError)) throw error;
      // The node counts from the start of the batch.
      error.message = error.message.replace(/(?<=^(?:events|messages)\[)\d+/, (n) => String(batch[Number(n)]));
      fatal = error;
      break;
    }
  }
  const failures = new Map<number, GranaryError>();
  for (const i of items.keys()) {
    const outcome = outcomes.has(i) ? outcomes.get(i) : fatal;
    if (outcome) failures.set(i, outcome);
  }
  const [first] = failures.values();
  const cause = fatal ?? first;
  if (cause) throw Object.assign(fromStatus(cause), cause, { failures, idempotencyKey: key });
}

/** Yields the indexes of each batch. */
export function* split(items: string[], most = maxItems): Generator<number[]> {
  let batch: number[] = [];
  let size = 0;
  for (const [i, item] of items.entries()) {
    const bytes = Buffer.byteLength(item);
    if (batch.length === most || (batch.length && size + bytes > maxBytes)) {
      yield batch;
      [batch, size] = [[], 0];
    }
    batch.push(i);
    size += bytes;
  }
  if (batch.length) yield batch;
}
