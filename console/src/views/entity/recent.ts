// An entity stores the events that it owns. Of the others it has only samples, whose records point to the owner's.
import { entityKind, type Holdout } from '../../lib/apps';
import { fromMicros } from '../../lib/format';
import { history, search } from '../../lib/journal';
import type { HistoryRecord, Int64 } from '../../lib/messages';
import { deliveriesOf } from './deliveries';

const pageSize = 25;

export interface Stored {
  type: string;
  json: string;
  ranked?: { ranking: { id: string; items?: unknown[] } };
  /** Without a label, it changes the sums that a label adjusts, or has values from a backfill. */
  mark?: { label?: { name: string; value?: boolean }; retracted?: boolean; arrived?: Int64 };
}

interface Decision {
  id: string;
  outcome: string;
  rule?: string;
  stopped?: boolean;
  holdout?: Holdout;
}

interface Routing {
  judgment?: { decision: Decision };
}

export interface RecentEvent {
  seq: string;
  time: string;
  /** Unset if only the samples are known. */
  stored?: Stored;
  /** The journal time of the stored event at its owner, in Unix milliseconds. */
  arrival?: number;
  /** Where the samples came from in that case. */
  origin?: string;
  decision?: Decision;
}

export const isType = (r: HistoryRecord, name: string) => r.type === `granary.entity.v1.${name}`;

export function storedIn(r?: HistoryRecord) {
  const stored = (r && isType(r, 'Recheck') ? r.payload?.event : r?.payload) as Stored | undefined;
  const routing = r?.value?.payload as Routing | undefined;
  if (stored?.json === undefined) return undefined;
  const arrival = Date.parse(stored.mark ? fromMicros(stored.mark.arrived) : r!.time);
  return { stored, arrival, decision: routing?.judgment?.decision };
}

/** Reports whether an update has a pair that its cause has made, instead of the samples of that record's event. */
function isPair(grain: string, update: HistoryRecord, cause: HistoryRecord) {
  if (!storedIn(cause)) return isType(cause, 'Update') || isType(cause, 'Combined');
  return !deliveriesOf(cause).some((d) => d.grain === grain && d.samples === (update.payload?.samples ?? ''));
}

/** Returns a page of a key's events, the latest arrival first, and the number of its records. */
export async function recentEvents(app: string, grain: string, pageToken: string, signal: AbortSignal) {
  const page = await history(grain, { newestFirst: true, pageSize, pageToken }, signal);
  const applied = page.records.filter((r) => r.outcome === 'RECORD_OUTCOME_FOLDED');

  const latest = new Map<string, Promise<{ records: HistoryRecord[] }>>();
  async function causeOf({ sender, cause, time }: HistoryRecord) {
    if (!sender?.startsWith(`${entityKind}/${app}/`)) return undefined;
    if (!latest.has(sender)) latest.set(sender, history(sender, { newestFirst: true, pageSize }, signal));
    const wanted = (r: HistoryRecord) => r.position === cause;
    const { records } = await latest.get(sender)!;
    return records.find(wanted) ?? (records.length ? search(sender, time, wanted, signal) : undefined);
  }

  async function eventOf(r: HistoryRecord): Promise<RecentEvent> {
    const place = { seq: r.seq, time: r.eventTime ?? r.time };
    if (isType(r, 'Event')) {
      // An event that arrives during a change of version is decided by its recheck.
      const own = storedIn(r);
      const rechecks = applied.filter((other) => isType(other, 'Recheck')).map(storedIn);
      const late = rechecks.find((other) => other?.decision && other.stored.json === own?.stored.json);
      return { ...place, ...own, decision: own?.decision ?? late?.decision };
    }
    if (isType(r, 'Combined')) return { ...place, origin: 'A batch of events of this hot key' };
    if (r.payload?.backfill) return { ...place, origin: 'Earlier events, added by a backfill' };
    const cause = await causeOf(r);
    if (cause && isPair(grain, r, cause)) return { ...place, origin: 'A pair of a together feature' };
    return { ...place, origin: 'An event that was deleted or has expired', ...storedIn(cause) };
  }

  const wanted = applied.filter((r) => ['Event', 'Update', 'Combined'].some((name) => isType(r, name)));
  return {
    events: await Promise.all(wanted.map(eventOf)),
    records: Number(page.records.at(0)?.seq ?? 0),
    next: page.nextPageToken,
  };
}
