import { call, hasCode } from './api';
import { words } from './format';
import type { HistoryRecord, Int64, JsonObject, Paged } from './messages';
import { pause } from './resource.svelte';

const format = 'STATE_FORMAT_JSON';
const maxPage = 1000n;
const searchPages = 20;

export const max = (a: bigint, b: bigint) => (a > b ? a : b);
export const min = (a: bigint, b: bigint) => (a < b ? a : b);

export async function history(grain: string, options: object, signal: AbortSignal) {
  const message = { grain, format, ...options };
  const page = await call<Paged & { records?: HistoryRecord[] }>('GrainService/History', message, signal);
  return { records: page.records ?? [], nextPageToken: page.nextPageToken };
}

export const getRequest = (grain: string, at: { atSeq?: Int64; atTime?: string } = {}) => ({ grain, ...at, format });

export const get = <State = JsonObject>(message: object, signal: AbortSignal) =>
  call<{ seq?: Int64; json?: State }>('GrainService/Get', message, signal);

/** Returns the first and last seq that retention has left, or undefined if there are no records. */
export async function extent(grain: string, signal: AbortSignal) {
  const end = async (newestFirst: boolean) =>
    (await history(grain, { newestFirst, pageSize: 1 }, signal)).records.at(0);
  const [first, last] = await Promise.all([end(false), end(true)]);
  return first && last && { first: BigInt(first.seq), last: BigInt(last.seq) };
}

/** Returns the records from one seq to another. Large records take several pages. */
export async function range(grain: string, from: bigint, to: bigint, signal: AbortSignal) {
  const all: HistoryRecord[] = [];
  while (from <= to) {
    const page = await history(
      grain,
      { fromSeq: String(from), pageSize: Number(min(to - from + 1n, maxPage)) },
      signal,
    );
    all.push(...page.records);
    if (!page.nextPageToken) break;
    from = BigInt(page.records.at(-1)!.seq) + 1n;
  }
  return all;
}

/** Waits for a record after a seq. */
export async function awaitRecord(
  grain: string,
  after: bigint,
  wanted: (r: HistoryRecord) => unknown,
  signal: AbortSignal,
) {
  for (;;) {
    const page = await history(grain, { fromSeq: String(after + 1n) }, signal);
    const found = page.records.find(wanted);
    if (found) return found;
    after = BigInt(page.records.at(-1)?.seq ?? after);
    if (!page.nextPageToken) await pause(1000);
  }
}

/** Returns how a turn ended. An actor's turn is folded even if its script fails or rejects the call. */
export function outcomeOf({ outcome, reason, value, headers }: HistoryRecord) {
  const retryOf = headers?.['granary-retry-of'];
  const script: { status?: string; reason?: string } | undefined =
    value?.type === 'granary.actor.v1.Outcome' ? value.payload : undefined;
  return script?.status === 'STATUS_FAILED' || script?.status === 'STATUS_REJECTED'
    ? { name: words(script.status, 'STATUS_'), reason: script.reason, retryOf }
    : { name: words(outcome, 'RECORD_OUTCOME_'), reason, retryOf };
}

/** Looks for a record around a journal time. It goes both ways, because the clocks of shards differ. */
export async function search(grain: string, near: string, wanted: (r: HistoryRecord) => unknown, signal: AbortSignal) {
  const ends = await extent(grain, signal);
  if (!ends) return undefined;
  const start = await get(getRequest(grain, { atTime: near }), signal).catch((error) => {
    if (hasCode(error, 'out_of_range')) return { seq: '0' };
    throw error;
  });
  let below = max(BigInt(start.seq ?? 0), ends.first - 1n);
  let above = below + 1n;
  for (let page = 0, size = 25n; page < searchPages; page++, size = min(size * 4n, maxPage)) {
    const sides = await Promise.all([
      range(grain, max(ends.first, below - size + 1n), below, signal),
      range(grain, above, min(ends.last, above + size - 1n), signal),
    ]);
    const found = sides.flat().find(wanted);
    if (found) return found;
    [below, above] = [below - size, above + size];
  }
  return undefined;
}
