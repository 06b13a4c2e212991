// Reads and formats the rows of the statements.
import { inMinorUnits, money, plainAmount, share } from '../../lib/format';
import { type Cell, cell, type Value } from '../sql/result';
import { scan } from '../sql/scan';
import type { Measure, Part, Statements } from './statements';

export interface Group extends Partial<Record<Measure, Value>> {
  key: Cell;
}

export interface Groups {
  groups: Group[];
  truncated?: boolean;
}

/** An open page spends at most 1% of its time on each statement. */
export const pacing = { every: 60, pausePerLoad: 100 };

export async function readGroups(sql: string, signal: AbortSignal, maxRows?: number): Promise<Groups> {
  const { columns = [], rows = [], truncated } = await scan({ sql, maxRows }, signal);
  const groups = rows.map(({ values: [key, ...measures] }) => ({
    ...Object.fromEntries(measures.map((value, i) => [columns[i + 1].name, value])),
    key: cell(columns[0], key),
  }));
  return { groups, truncated };
}

export const numberOf = (value?: Value) => Number(value?.integer ?? value?.real ?? 0);
export const total = (groups: Group[], measure: Measure) => groups.reduce((sum, g) => sum + numberOf(g[measure]), 0);
export const rateText = (part: number, whole: number) => (whole > 0 ? share(part / whole) : '–');

/** Returns the fraud rate of a group's mature events, or of all that passed if the label never matures. */
export function groupRate(group: Group, by: 'count' | 'amount'): string {
  const [fraud, passed]: Part[] = group[`mature_${by}`] ? ['mature_fraud', 'mature'] : ['fraud', 'passed'];
  return rateText(numberOf(group[`${fraud}_${by}`]), numberOf(group[`${passed}_${by}`]));
}

export const rateTitle = ({ label }: Statements) => (label?.otherwiseFalse ? 'Mature rate' : 'Rate so far');

export function sumText({ amount, wholeAmounts }: Statements, sum: Value | undefined, currency: string): string {
  if (inMinorUnits(amount!.name)) return money(sum?.integer ?? numberOf(sum), currency, amount!.provider);
  const exact = sum?.integer ? BigInt(sum.integer) : numberOf(sum);
  return `${plainAmount(exact, currency, wholeAmounts)} ${currency}`.trim();
}
