import { expect, test } from '@playwright/test';
import { isConflict, merge, resolve, type Side } from '../src/views/apps/merge';

/** Merges texts that have a space between their lines. */
function merged(mine: string, base: string, theirs: string, side?: Side) {
  const [a, o, b] = [mine, base, theirs].map((text) => text.replaceAll(' ', '\n'));
  const parts = merge(a, o, b);
  const sides = Object.fromEntries(parts.filter(isConflict).map(({ id }) => [id, side]));
  return resolve(parts, sides)?.replaceAll('\n', ' ');
}

for (const [title, mine, base, theirs, want] of [
  ['adjacent rules', 'A b c', 'a b c', 'a B c', 'A B c'],
  ['interleaved rules', 'A b C', 'a b c', 'a B c', 'A B C'],
  ['a new rule beside an edited one', 'a new b', 'a b', 'a B', 'a new B'],
  ['a deleted rule beside an edited one', 'a c', 'a b c', 'a b C', 'a C'],
  ['two events with equal rules', 'pay A b out a b', 'pay a b out a b', 'pay a B out a b', 'pay A B out a b'],
  ['the same edit', 'a B', 'a b', 'a B', 'a B'],
  ['one rule', 'a mine', 'a b', 'a theirs', undefined],
  ['an edited rule that is deleted', 'a B c', 'a b c', 'a c', undefined],
  ['new rules at one place', 'a mine b', 'a b', 'a theirs b', undefined],
  ['a new key of a deleted rule', 'a b shadow c', 'a b c', 'a c', undefined],
] as const) {
  test(`${title}: ${want ? 'merged' : 'conflict'}`, () => {
    expect(merged(mine, base, theirs)).toBe(want);
    expect(merged(theirs, base, mine)).toBe(want);
  });
}

test('a resolved conflict keeps the other changes of both sides', () => {
  const resolved = (side: Side) => merged('A - mine - c', 'a - b - c', 'a - theirs - C', side);
  expect(resolved('mine')).toBe('A - mine - C');
  expect(resolved('theirs')).toBe('A - theirs - C');
  expect(resolved('both')).toBe('A - theirs mine - C');
});
