import type { Spec } from '../../lib/apps';
import { inMinorUnits, minorDigits, money } from '../../lib/format';
import type { Int64 } from '../../lib/messages';
import { streamReport } from './report';

type Part = 'positive' | 'negative' | 'unlabelled';

export type Tally = Partial<Record<'events' | 'young' | Part, Int64>> & {
  youngPositive?: number;
  money?: ({ currency?: string; events?: Int64 } & Partial<Record<Part | 'youngPositive' | 'youngNegative', number>>)[];
};

export interface Difference {
  fromOutcome?: string;
  toOutcome?: string;
  cause: { reason: string };
  events?: Tally;
  examples?: string[];
}

export interface Threshold {
  probability?: number;
  outcomes?: string[];
  events?: Tally;
}

interface Money extends Partial<Record<'caught' | 'missed' | 'refused' | 'reviewed' | 'unlabelled', number>> {
  decisions: 'actual' | 'active' | 'tested' | 'shadow';
  currency?: string;
}

export interface Curve {
  rule: string;
  model: string;
  outcome: string;
  currency?: string;
  current?: number;
  best?: number;
  points: { threshold?: number; cost?: number; low?: number }[];
}

export type Counted = { name: string } & Partial<Record<'tested' | 'active' | 'actual', Tally>>;

export interface Report {
  app: string;
  event: string;
  label?: string;
  activeVersion: number;
  amountField?: string;
  currencyField?: string;
  firstTime?: string;
  lastTime?: string;
  tested?: Tally;
  money?: Money[];
  estimatedMoney?: Money[];
  summary?: string;
  doubts?: string[];
  estimate?: string;
  monthly?: boolean;
  curves?: Curve[];
  outcomes?: (Counted & { shadow?: Tally })[];
  rules?: (Counted & { outcome?: string; shadow?: boolean; failed?: Int64; untrained?: Int64 })[];
  editChanges?: Difference[];
  otherChanges?: Difference[];
  models?: {
    name: string;
    source: string;
    scored?: Int64;
    trained?: Int64;
    averagePrecision?: number;
    thresholds?: Threshold[];
  }[];
  warnings?: string[];
}

/** Formats a sum in major units if the field's name tells its unit, and otherwise as it is. */
export function amount({ amountField = '', currencyField, tested }: Report, sum = 0, code?: string) {
  const currency = code ?? (currencyField ? '(no currency)' : '');
  if (inMinorUnits(amountField)) return money(sum, currency).replace(' ', '\u00a0');
  // Amounts in cents would look like a larger unit with decimals.
  const totals = tested?.money?.flatMap((m) => [m.positive ?? 0, m.negative ?? 0, m.unlabelled ?? 0]) ?? [];
  const decimals = [sum, ...totals].every(Number.isInteger) ? 0 : minorDigits(currency);
  const {
    positive = 0,
    negative = 0,
    unlabelled = 0,
    events = 0,
  } = tested?.money?.find((m) => m.currency === code) ?? {};
  const tiny = positive + negative + unlabelled < Number(events); // as in bitcoin
  const digits =
    tiny && sum > 0 && sum < 0.01
      ? { maximumSignificantDigits: 3 }
      : { minimumFractionDigits: decimals, maximumFractionDigits: decimals };
  return sum.toLocaleString('en-US', digits) + (currency ? `\u00a0${currency}` : '');
}

/** Counts a part of a tally with the expected labels of its young events. The mark says that this is an estimate. */
export function counted(tally: Tally | undefined, part: Part) {
  const [young, positive] = [BigInt(tally?.young ?? 0), BigInt(Math.round(tally?.youngPositive ?? 0))];
  const added = { positive, negative: young - positive, unlabelled: -young }[part];
  return { n: BigInt(tally?.[part] ?? 0) + added, mark: young && part !== 'unlabelled' ? '~' : '' };
}

export const periods = {
  'Last day': 1,
  'Last 7 days': 7,
  'Last 30 days': 30,
  'Last 90 days': 90,
  'Last 365 days': 365,
  'All events': 0,
};

/** Returns the shortest period of at least a week in which half of the events are mature. */
export function defaultPeriod({ labels = [] }: Spec, event: string) {
  const maturing = labels.filter((l) => l.event === event && l.otherwiseFalse && !l.fact);
  const needed = Math.max(7, ...maturing.map((l) => 2 * (Number(l.afterMicros ?? 0) / 86_400e6 || 14)));
  return Object.values(periods).find((days) => days >= needed) ?? 0;
}

const shownCurrencies = 3;

/** Formats the money of a part of a tally, with a term for each of the most frequent currencies. */
export function sums(report: Report, tally: Tally | undefined, part: Part) {
  const terms = (tally?.money ?? []).flatMap(({ youngPositive: positive = 0, youngNegative: negative = 0, ...m }) => {
    const added = { positive, negative, unlabelled: -positive - negative }[part];
    const sum = (m[part] ?? 0) + added;
    const roundingError = 1e-6 * Math.abs(added);
    return sum > roundingError ? [(added > 0 ? '~' : '') + amount(report, sum, m.currency)] : [];
  });
  const more = terms.splice(shownCurrencies).length;
  return [...terms, ...(more ? [`${more} more`] : [])].join(' + ') || '0';
}

export interface Progress {
  read?: Int64;
  tested?: Int64;
  steps?: Int64;
}

export const backtest = (message: object, signal: AbortSignal, progress: (p: Progress) => void): Promise<Report> =>
  streamReport('BacktestService/BacktestApp', message, signal, progress);
