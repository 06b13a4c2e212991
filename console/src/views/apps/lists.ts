import { ApiError } from '../../lib/api';
import { callApps, type EntitySpec } from '../../lib/apps';
import { clock } from '../../lib/format';
import type { Paged } from '../../lib/messages';
import { listChanges } from './list-changes.svelte';

export interface Entry {
  name: string;
  key: string;
  blocked?: boolean;
  expireTime?: string;
  unused?: boolean;
}

export interface ListRow {
  key: string;
  json: string;
}

export interface ListChange {
  action: 'Block' | 'Allow' | 'Unlist';
  name: string;
  key: string;
  /** The entry that the user has seen, or null for none. The server refuses the change if the key has another. */
  seen: Place;
}

/** A key's entry on the block or allow list, or null. */
export type Place = Pick<Entry, 'blocked' | 'expireTime'> | null;

/** How screens follow the changes that other people make to lists. */
export const following = { every: 3, pausePerLoad: 5 };

export const describePlace = (place: Place) =>
  place
    ? `${place.blocked ? 'blocked' : 'allowed'}${place.expireTime ? ` until ${clock(place.expireTime)}` : ''}`
    : 'not listed';

/** Returns what the server says about a list that is not as the user has seen it, if that is the error. */
export const conflictOf = (error: unknown) =>
  error instanceof ApiError && error.details.reason === 'LIST_CHANGED' ? (error.details.metadata ?? {}) : undefined;

/** Reports a write that was refused. It has the present state, which the next attempt can name as seen. */
export class Conflict<State> extends Error {
  constructor(
    readonly present: State,
    description: string,
    { author_name: author, change_time: time }: Record<string, string>,
  ) {
    const change = time ? ` The last change was${author ? ` by ${author}` : ''} at ${clock(time)}.` : '';
    super(`${description}.${change} Your change was not made. Check it, and confirm again if it still applies.`);
  }
}

/**
 * With 0 hours, the entry does not expire. `kept` counts the keys that were already blocked for longer.
 * Throws a `Conflict<Place>` if the key is not as it was seen.
 */
export async function changeList(app: string, { action, name, key, seen }: ListChange, hours: number, shorten = false) {
  try {
    return await callApps<{ kept?: number }>('ChangeLists', {
      app,
      name,
      keys: [key],
      action: `LIST_ACTION_${action.toUpperCase()}`,
      duration: hours ? `${hours * 3600}s` : undefined,
      shorten: shorten || undefined,
      seen: { listed: !!seen, blocked: seen?.blocked, expireTime: seen?.expireTime },
    });
  } catch (error) {
    const conflict = conflictOf(error);
    if (!conflict) throw error;
    const { entry, expire_time: expireTime } = conflict;
    const place = entry === 'unlisted' ? null : { blocked: entry === 'blocked', expireTime };
    throw new Conflict(place, `The ${name} ${key} is now ${describePlace(place)}`, conflict);
  } finally {
    listChanges.count++;
  }
}

export const getLists = (message: object, signal: AbortSignal) =>
  callApps<Paged & { entries?: Entry[] }>('GetLists', message, signal);

export async function getPlace(app: string, name: string, key: string, signal: AbortSignal): Promise<Place> {
  const { entries } = await getLists({ app, name, keyPrefix: key, pageSize: 1 }, signal);
  return entries?.find((entry) => entry.key === key) ?? null;
}

export const getListRows = (message: object, signal?: AbortSignal) =>
  callApps<Paged & { rows?: ListRow[]; size?: number; revision?: string }>('GetListRows', message, signal);

/** Describes the entries of ranges and roles that match a key, as in "blocked by ip/10.0.0.0/8". */
export async function indirectEntries(app: string, entity: EntitySpec, key: string, signal: AbortSignal) {
  const mayBeAddress = entity.key.length === 1 && /^[\da-f]*[.:][\da-f.:/]+$/i.test(key);
  const entries: string[] = [];
  for (const { name } of [...(mayBeAddress ? [entity] : []), ...(entity.roles ?? [])]) {
    for (const verb of ['block', 'allow']) {
      const find = `${name}/${key}`;
      const found = (await getListRows({ app, list: `${verb}_list`, find }, signal)).rows?.[0].key;
      if (found === find ? name !== entity.name : found && mayBeAddress) entries.push(`${verb}ed by ${found}`);
    }
  }
  return entries;
}
