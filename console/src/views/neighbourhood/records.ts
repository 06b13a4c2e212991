// Finds the links and frauds in a key's latest records.
import { entityGrain, entityKind, entityStoredAs, fraudLabel, type Spec, splitEntity } from '../../lib/apps';
import { history } from '../../lib/journal';
import { splitGrain } from '../../lib/kinds';
import type { HistoryRecord } from '../../lib/messages';
import { deliveriesOf, isPairing } from '../entity/deliveries';
import { idOfEvent, keysOfEvent } from '../entity/members';
import { isType, storedIn } from '../entity/recent';
import { entityOf, type KnownEvent, type Records, splitKey } from './graph';

const pageSize = 100;

export const eventId = (owner: string, event: string, id: string) => `${owner}\n${event}\n${id}`;

/** Returns the ENTITY/KEY of a grain, in a list that is empty unless the grain is one of the app's entities. */
function asKey(spec: Spec, grain = '') {
  const { kind, key: grainKey } = splitGrain(grain);
  const { entity, key } = splitEntity(grainKey);
  const name = entityStoredAs(spec, entity)?.name;
  return kind === entityKind && name ? [`${name}/${key}`] : [];
}

/** Joins each event with its rechecks and with the marks of its label, which repeat its JSON. */
function eventsIn(spec: Spec, owner: string, newestFirst: HistoryRecord[]): KnownEvent[] {
  const events = new Map<string, { type: string; id?: string; keys: string[]; fraud?: boolean }>();
  for (const record of newestFirst) {
    const { stored, decision } = storedIn(record) ?? {};
    if (!stored || stored.ranked) continue; // showing an item does not link it
    const { type, json, mark } = stored;
    const event = events.get(type + json) ?? { type, keys: [owner, ...keysOfEvent(spec, type, json)] };
    // The JSON lacks computed keys.
    event.keys.push(...deliveriesOf(record).flatMap(({ grain }) => asKey(spec, grain)));
    event.id ??= decision?.id ?? idOfEvent(spec, type, json);
    if (mark?.label && mark.label.name === fraudLabel(spec, type))
      event.fraud ??= !mark.retracted && !!mark.label.value;
    events.set(type + json, event);
  }
  return [...events].map(([text, { type, id, keys, fraud }]) => ({
    id: eventId(owner, type, id ?? text),
    keys,
    fraud,
  }));
}

function gapIn(newestFirst: HistoryRecord[], hasMore: boolean) {
  if (newestFirst.some((record) => isType(record, 'Combined') || record.payload?.backfill))
    return 'The records of a backfill or a hot key do not name their events';
  if (hasMore) return `At most the latest ${pageSize} records were read`;
  if (Number(newestFirst.at(-1)?.seq) > 1) return 'Older records have expired or were deleted';
  return undefined;
}

/** Estimates the events in batches and on older pages, which are assumed to resemble this one. */
function countUnnamed(newestFirst: HistoryRecord[], named: number, hasMore: boolean) {
  const oldest = newestFirst.at(-1);
  if (!oldest || oldest.payload?.backfill) return undefined;
  const batched = newestFirst.reduce((sum, { payload }) => sum + Number(payload?.updates ?? 0), 0);
  const olderRecords = hasMore ? Number(oldest.seq) - 1 : 0;
  return batched + Math.round(((named + batched) * olderRecords) / newestFirst.length);
}

export async function readRecords(app: string, spec: Spec, key: string, signal: AbortSignal): Promise<Records> {
  const entity = splitKey(key);
  const grain = entityGrain(app, spec.entities?.find(({ name }) => name === entity.name) ?? entity, entity.key);
  const page = await history(grain, { newestFirst: true, pageSize }, signal);
  const applied = page.records.filter(({ outcome }) => outcome === 'RECORD_OUTCOME_FOLDED');
  const events = eventsIn(spec, key, applied);
  const owners = applied
    .filter((record) => !isPairing(record))
    .flatMap(({ sender }) => asKey(spec, sender))
    .filter((owner) => owner !== key);
  return {
    events,
    owners,
    unnamed: countUnnamed(page.records, events.length + owners.length, !!page.nextPageToken),
    hot: applied.some((record) => isType(record, 'Combined')),
    empty: !page.records.length,
    gap: gapIn(page.records, !!page.nextPageToken),
  };
}

/** Reports whether a key only combines those of other entities, such as a card with a merchant. */
export function isCombination({ entities = [] }: Spec, key: string) {
  const fields = entities.find(({ name }) => name === entityOf(key))?.key ?? [];
  const singles = entities.flatMap((entity) => entity.roles ?? [entity]).filter(({ key }) => key.length === 1);
  return fields.length > 1 && fields.every(({ name }) => singles.some(({ key }) => key[0].name === name));
}
