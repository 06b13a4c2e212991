// The order of the queue, which is part of the URL.
import { inMinorUnits, minorDigits } from '../../lib/format';
import { amend, param } from '../../lib/router';
import type { Case } from './cases';

const columns = ['time', 'amount', 'score', 'points'] as const;
export type Column = (typeof columns)[number];

export const sortColumn = () => columns.find((column) => column === param('sort')) ?? 'time';
export const isAscending = () => !!param('ascending');

/** Returns the members of a ListCases request. Only the default order needs no index. */
export function orderRequest(): { order?: string; ascending?: boolean; totals?: boolean } {
  const [column, ascending] = [sortColumn(), isAscending()];
  if (column === 'time') return ascending ? { ascending, totals: true } : {};
  return { order: `ORDER_${column.toUpperCase()}`, ascending, totals: true };
}

/** Links to the first page sorted by a column, or in reverse if it is sorted so already. */
export const sortLink = (column: Column) =>
  amend({
    sort: column === 'time' ? '' : column,
    ascending: column === sortColumn() && !isAscending() ? '1' : '',
    page: '',
  });

function sortValue(c: Case, column: Column): number | undefined {
  if (column === 'time') return Date.parse(c.time);
  if (column !== 'amount' || c.amount === undefined || !inMinorUnits(c.amountField ?? '')) return c[column];
  return c.amount / 10 ** minorDigits(c.currency ?? '');
}

/** Orders cases as the node does. After its source, a name sorts by newest event time. */
export function compareCases(a: Case, b: Case): number {
  const [x, y] = [a, b].map((c) => sortValue(c, sortColumn()));
  const [first, second] = [a, b].map((c) => c.name.slice(c.name.indexOf('/')));
  if (x === y) return first < second ? -1 : 1;
  if (x === undefined || y === undefined) return x === undefined ? 1 : -1;
  return isAscending() ? x - y : y - x;
}
