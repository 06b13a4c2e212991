// The periods of Outcomes, and the one that it opens with.
import type { Spec } from '../../lib/apps';
import { arrange, dateOf, type Dates, dayNumber, latestDates } from '../apps/daily';
import type { DayStats } from '../apps/stats';

type Label = NonNullable<Spec['labels']>[number];

export const longestPeriod = 400;
export const periods = [7, 30, 90, 180, longestPeriod];

export const dateLimits = { min: '1970-01-01', max: '2199-12-31' };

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
    arrange(own, latestDates(stats, days, now), now).days.filter((d) => d.total && dayNumber(d.date) <= end - maturity)
      .length;
  return matureDays(length) >= Math.min(minMatureDays, Math.max(...periods.map(matureDays)));
}

/** Returns the shortest period of at least 30 days that gives each label a mature rate. */
export function defaultPeriod(labels: Label[], stats: DayStats[], now = Date.now()): number {
  const suitsAll = (length: number): boolean => labels.every((label) => isLongEnough(label, stats, length, now));
  return periods.find((length) => length >= usualPeriod && suitsAll(length)) ?? longestPeriod;
}

/** Returns the months with decisions, as in 2026-12, the latest first. */
export const monthsOf = (stats: DayStats[]) => [...new Set(stats.map((d) => d.day.slice(0, 7)))].reverse();

export const monthName = (month: string) =>
  new Date(month).toLocaleDateString('en-US', { month: 'long', year: 'numeric', timeZone: 'UTC' });

export function monthDates(month: string): Dates {
  const end = new Date(month);
  end.setUTCMonth(end.getUTCMonth() + 1, 0);
  return { from: `${month}-01`, to: end.toISOString().slice(0, 10) };
}

function isDate(text: string): boolean {
  const day = dayNumber(text);
  return text >= dateLimits.min && text <= dateLimits.max && Number.isInteger(day) && dateOf(day) === text;
}

/** Returns why some dates from a URL are no period, if they are not. */
export function faultOf({ from, to }: Dates): string | undefined {
  const invalid = [from, to].find((text) => !isDate(text));
  if (invalid) return `“${invalid}” is not a date from ${dateLimits.min} to ${dateLimits.max}. Choose another period.`;
  return from > to ? 'The period ends before it starts. Change one of its dates.' : undefined;
}
