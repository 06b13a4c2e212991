// The three-way merge of a draft and a newer version.
import { diff3Merge, diffPatch, type IPatchRes, patch } from 'node-diff3';

/** Lines that both sides have changed. */
export interface Conflict {
  /** It stays the same while the user edits other lines. */
  id: string;
  /** Where it starts in my text, from 1. */
  line: number;
  mine: string[];
  theirs: string[];
}

export type Side = 'mine' | 'theirs' | 'both';

/** Returns the parts of the merged text in order. Each is either merged lines or a conflict. */
export function merge(mine: string, base: string, theirs: string): (string[] | Conflict)[] {
  return diff3Merge(mine.split('\n'), base.split('\n'), theirs.split('\n')).map(({ ok, conflict }) => {
    if (ok) return ok;
    const { a, o, b, aIndex, oIndex } = conflict;
    const id = JSON.stringify([oIndex, a, o, b]);
    return mergeAdjacent(a, o, b) ?? { id, line: aIndex + 1, mine: a, theirs: b };
  });
}

/**
 * Merges changes that only touch, which diff3 takes for a conflict. One of each two must replace lines in place.
 * Otherwise their order is unknown, or a key that was added to a deleted rule would join the rule before it.
 */
function mergeAdjacent(mine: string[], base: string[], theirs: string[]) {
  const inPlace = ({ buffer1, buffer2 }: IPatchRes<string>) => buffer1.length === buffer2.length;
  const changes = [...diffPatch(base, mine), ...diffPatch(base, theirs)].sort(
    ({ buffer1: a }, { buffer1: b }) => a.offset - b.offset || a.length - b.length,
  );
  const separate = changes.slice(1).every((next, i) => {
    const previous = changes[i];
    const gap = next.buffer1.offset - previous.buffer1.offset - previous.buffer1.length;
    return gap > 0 || (gap === 0 && (inPlace(previous) || inPlace(next)));
  });
  return separate ? patch(base, changes) : undefined;
}

export const isConflict = (part: string[] | Conflict): part is Conflict => !Array.isArray(part);

/** Returns the merged text, or undefined until a side is chosen for the id of each conflict. */
export function resolve(parts: (string[] | Conflict)[], sides: Record<string, Side | undefined>) {
  if (parts.some((part) => isConflict(part) && !sides[part.id])) return undefined;
  const chosen = ({ id, mine, theirs }: Conflict) => ({ mine, theirs, both: [...theirs, ...mine] })[sides[id]!];
  return parts.flatMap((part) => (isConflict(part) ? chosen(part) : part)).join('\n');
}
