// Chooses the period that Outcomes opens with.
import type { Spec } from '../../lib/apps';
import { arrange, dayNumber } from '../apps/daily';
import type { DayStats } from '../apps/stats';

type Label = NonNullable<Spec['labels']>[number];

export const longestPeriod = 400;
export const periods = [7, 30, 90, 180, longestPeriod];

const usualPeriod = 30;
const defaultMaturityDays = 14;
const minMatureDays = 7;

/** Reports whether a period has a week of mature events, or as many as any period has. */
function isLongEnough(label: Label, stats: DayStats[], length: number, now: number): boolean {
  const own = stats.filter((d) => d.event === label.event);
  if (!label.otherwiseFalse || !own.length) return true;

  const maturity = Number(label.afterMicros ?? 0) / 86_400e6 || defaultMaturityDays;
  const end = dayNumber(own.at(-1)!.day); // ages count to the end of the data
  const matureDays = (days: number): number =>
    arrange(own, days, now).days.filter((d) => d.total && dayNumber(d.date) <= end - maturity).length;
  return matureDays(length) >= Math.min(minMatureDays, Math.max(...periods.map(matureDays)));
}

/** Returns the shortest period of at least 30 days that gives each label a mature rate. */
export function defaultPeriod(labels: Label[], stats: DayStats[], now = Date.now()): number {
  const suitsAll = (length: number): boolean => labels.every((label) => isLongEnough(label, stats, length, now));
  return periods.find((length) => length >= usualPeriod && suitsAll(length)) ?? longestPeriod;
}
