import { diffArrays } from 'diff';
import { literal, shorten } from '../../lib/format';
import type { Json, JsonObject } from '../../lib/messages';

export interface Change {
  path: string;
  before?: Json;
  after?: Json;
}

const isObject = (value?: Json): value is JsonObject => typeof value === 'object' && !!value && !Array.isArray(value);

/** Lists the differences between two states. A missing value is one that was added, removed or at its default. */
export function diff(before?: Json, after?: Json, path = ''): Change[] {
  const [a, b] = [before ?? after, after ?? before];
  if (Array.isArray(a) && Array.isArray(b)) return diffLists((before ?? []) as Json[], (after ?? []) as Json[], path);
  if (isObject(before) && isObject(after)) {
    const [old, now] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
    const keys = [...new Set([...old.keys(), ...now.keys()])].sort();
    return keys.flatMap((key) => diff(old.get(key), now.get(key), path ? `${path}.${key}` : key));
  }
  return before === after ? [] : [{ path, before, after }];
}

/** Aligns the lists first, so that a sliding window is two changes instead of one for each element. */
function diffLists(before: Json[], after: Json[], path: string): Change[] {
  const texts = (list: Json[]) => list.map((element) => JSON.stringify(element));
  const parts = diffArrays(texts(before), texts(after), { maxEditLength: 500 });
  if (!parts) return [{ path, before, after }];
  const changes: Change[] = [];
  let [i, j, removed, added] = [0, 0, 0, 0];
  const flush = () => {
    for (let k = 0; k < Math.max(removed, added); k++) {
      const [old, now] = [k < removed ? before[i + k] : undefined, k < added ? after[j + k] : undefined];
      changes.push(...diff(old, now, `${path}[${k < added ? j + k : i + k}]`));
    }
    [i, j, removed, added] = [i + removed, j + added, 0, 0];
  };
  for (const part of parts) {
    if (part.removed) removed += part.count;
    else if (part.added) added += part.count;
    else {
      flush();
      [i, j] = [i + part.count, j + part.count];
    }
  }
  flush();
  return changes;
}

/** Returns both sides of a change as short text. Long values start near their first difference. */
export function excerpts({ before, after }: Change, write: (value: Json) => string = literal): string[] {
  const width = 28;
  const [a, b] = [before, after].map((value) => (value === undefined ? '' : write(value)));
  let same = 0;
  while (same < a.length && a[same] === b[same]) same++;
  const skip = Math.max(a.length, b.length) > width && same > width / 2 ? same - 6 : 0;
  return [a, b].map((text) => (skip ? '…' : '') + shorten(text.slice(skip), a && b ? width : 2 * width));
}
