// Arranges a result as lines: one for each numeric column and each group of rows, such as a shop.
import { type Cell, type Column, rfc3339 } from './result';

const maxLines = 12;

interface Line {
  label: string;
  /** One for each position. It is undefined where the line's group has no row. */
  cells: (Cell | undefined)[];
}

interface Lines {
  /** The column of the x axis. */
  axis: number;
  /** The ascending values of that column, with their texts. */
  positions: { x: number; text: string }[];
  lines: Line[];
  /** The number of groups that are too small to be among the lines. */
  omitted: number;
  /** The value of a missing row. null breaks the line, as on a day without sales; undefined bridges unrelated times. */
  missing: null | undefined;
}

export const numberIn = ({ kind, text }: Cell) => (kind === 'number' ? Number(text) : null);
const positionOf = (cell: Cell) => numberIn(cell) ?? Date.parse(rfc3339(cell.text) ?? '') / 1000;
const keyOf = (row: Cell[], columns: number[]) => JSON.stringify(columns.map((i) => row[i]));
const distinct = (rows: Cell[][], columns: number[]) => new Set(rows.map((row) => keyOf(row, columns))).size;

/** Returns the first column, or the second in a result such as shop, day and sum. */
function axisOf(rows: Cell[][], numeric: boolean[]): number {
  const isTime = (i: number) =>
    !numeric[i] && rows.every((row) => row[i]?.kind === 'null' || rfc3339(row[i]?.text ?? ''));
  return !isTime(0) && isTime(1) && distinct(rows, [0]) < rows.length ? 1 : 0;
}

/** Returns the columns that name a row's group. A column of unique texts, such as an id, names none. */
function groupColumns(rows: Cell[][], axis: number, numeric: boolean[]): number[] {
  const others = [...numeric.keys()].filter((i) => i !== axis);
  const isAmbiguous = (keys: number[]) => distinct(rows, [axis, ...keys]) < rows.length;
  const repeats = (i: number) => distinct(rows, [i]) < rows.length;
  const keys = others.filter((i) => !numeric[i] && (repeats(i) || (isAmbiguous([]) && rows.length <= maxLines)));
  // A shop may have a number. The last numeric column is always a measure.
  const [first, ...measures] = others.filter((i) => numeric[i]);
  const isId = measures.length > 0 && repeats(first) && isAmbiguous(keys) && !isAmbiguous([...keys, first]);
  return isId ? [...keys, first].sort((a, b) => a - b) : keys;
}

function groupsOf(rows: Cell[][], keys: number[]): Cell[][][] {
  const groups = new Map<string, Cell[][]>();
  for (const row of rows) {
    const key = keyOf(row, keys);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)!.push(row);
  }
  return [...groups.values()];
}

/** Gives the rows of all groups common positions. A value of x that repeats within a group has several. */
function align(groups: Cell[][][], axis: number) {
  const slots = new Map<string, { x: number; text: string; rows: Cell[][] }>();
  groups.forEach((rows, group) => {
    const seen = new Map<number, number>();
    for (const row of rows) {
      const x = positionOf(row[axis]);
      seen.set(x, (seen.get(x) ?? 0) + 1);
      const name = `${x} ${seen.get(x)}`;
      if (!slots.has(name)) slots.set(name, { x, text: row[axis].text, rows: [] });
      slots.get(name)!.rows[group] = row;
    }
  });
  return [...slots.values()].sort((a, b) => a.x - b.x);
}

/** Returns undefined unless the result has an axis of times or numbers with several values, and a measure. */
export function linesOf(columns: Column[], cells: Cell[][], numeric: boolean[]): Lines | undefined {
  const axis = axisOf(cells, numeric);
  const rows = cells.filter((row) => row[axis].kind !== 'null');
  if (!rows.every((row) => Number.isFinite(positionOf(row[axis]))) || distinct(rows, [axis]) < 2) return undefined;
  const keys = groupColumns(rows, axis, numeric);
  const measures = [...numeric.keys()].filter((i) => numeric[i] && i !== axis && !keys.includes(i)).slice(0, maxLines);
  if (!measures.length) return undefined;

  const size = (group: Cell[][]) => group.reduce((sum, row) => sum + Math.abs(numberIn(row[measures[0]]) ?? 0), 0);
  const all = groupsOf(rows, keys)
    .map((group) => ({ group, size: size(group) }))
    .sort((a, b) => b.size - a.size);
  const groups = all.slice(0, Math.floor(maxLines / measures.length)).map(({ group }) => group);
  const positions = align(groups, axis);
  const lines = groups.flatMap(([first], group) =>
    measures.map((measure) => {
      const names = keys.map((i) => (numeric[i] ? `${columns[i].name} ${first[i].text}` : first[i].text || "''"));
      if (measures.length > 1 || !keys.length) names.push(columns[measure].name ?? '');
      return { label: names.join(', '), cells: positions.map(({ rows }) => rows[group]?.[measure]) };
    }),
  );
  const isGrid = positions.some(({ text, rows }) => /^\d{4}-\d\d-\d\d$/.test(text) || rows.filter(Boolean).length > 1);
  return { axis, positions, lines, omitted: all.length - groups.length, missing: isGrid ? null : undefined };
}
