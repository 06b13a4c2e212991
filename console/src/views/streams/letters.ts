// Lists the dead letters that the user may read.
import { call } from '../../lib/api';
import { belongsToApps } from '../../lib/apps';
import type { Int64, Paged } from '../../lib/messages';
import { may, mayReadGrains, ownApps } from '../../lib/roles';

export type Letter = { grain: string; seq: Int64; time: string; type: string; reason?: string };
export type Listing = { kind?: string; prefix?: string };

export const letterId = ({ grain, seq }: Letter) => `${seq} ${grain}`;

/** Returns the listings that cover a choice. Only the unscoped role may list several kinds or apps at once. */
export function listingsOf(kinds: string[], chosenKind: string, chosenApp: string): Listing[] {
  const chosen = chosenKind ? [chosenKind] : kinds;
  if (chosenApp) return chosen.filter(belongsToApps).map((kind) => ({ kind, prefix: `${chosenApp}/` }));
  if (may('read')) return [{ kind: chosenKind }];
  const readable = chosen.flatMap((kind): Listing[] => {
    if (mayReadGrains(kind)) return [{ kind }];
    return belongsToApps(kind) ? ownApps().map((app) => ({ kind, prefix: `${app}/` })) : [];
  });
  return chosenKind && !readable.length ? [{ kind: chosenKind }] : readable; // its denial names the missing role
}

/** Reads listings in order, until one has a further page. A page is named by that listing's index and token. */
export async function readLetters(listings: Listing[], page: string, signal: AbortSignal) {
  const [, start = 0, token] = /^(\d+):(.*)/.exec(page) ?? [];
  const letters: Letter[] = [];
  for (let i = Number(start), pageToken = token; i < listings.length; i++, pageToken = '') {
    const request = { ...listings[i], pageToken, pageSize: 50 };
    const part = await call<Paged & { deadLetters?: Letter[] }>('DeadLetterService/List', request, signal);
    letters.push(...(part.deadLetters ?? []));
    if (part.nextPageToken) return { letters, next: `${i}:${part.nextPageToken}` };
  }
  return { letters };
}
