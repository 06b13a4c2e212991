// Arranges the days of GetAppStats for a chart or a backtest.
import type { DayStats } from './stats';

const dayMillis = 86_400_000;
export const dayNumber = (date: string) => Date.parse(date) / dayMillis;
const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0);

export interface Day {
  date: string;
  total: number;
  /** One for each outcome. */
  counts: number[];
}

/** The first and last day of a period, in UTC. */
export interface Dates {
  from: string;
  to: string;
}

export const dateOf = (day: number) => new Date(day * dayMillis).toISOString().slice(0, 10);

/**
 * Returns up to `length` consecutive days, from the first decision on. They end today, or with the last decision if
 * that would leave none, as after an import of old events.
 */
export function latestDates(stats: DayStats[], length: number, now = Date.now()): Dates {
  const today = Math.floor(now / dayMillis);
  if (!stats.length) return { from: dateOf(today), to: dateOf(today) };
  const [oldest, newest] = [dayNumber(stats[0].day), dayNumber(stats.at(-1)!.day)];
  const last = today - newest < length ? Math.max(today, newest) : newest;
  return { from: dateOf(Math.max(oldest, last - length + 1)), to: dateOf(last) };
}

/** Returns one type of event's days in a period, from its first decision until today. Idle days have zeros. */
export function arrange(stats: DayStats[], { from, to }: Dates, now = Date.now()) {
  const first = Math.max(dayNumber(from), dayNumber(stats[0].day));
  const last = Math.min(dayNumber(to), Math.max(Math.floor(now / dayMillis), dayNumber(stats.at(-1)!.day)));
  const byDay = new Map(stats.map((d) => [dayNumber(d.day), d.outcomes]));
  const shown = [...byDay].filter(([day]) => day >= first && day <= last).flatMap(([, outcomes]) => outcomes);

  const outcomes = [...new Set(shown.map((o) => o.outcome))]
    .map((name) => shown.filter((o) => o.outcome === name))
    .map((all) => ({
      name: all[0].outcome,
      count: sum(all.map((o) => Number(o.hits?.count ?? 0))),
      labels: (all[0].hits?.labels ?? []).map(({ label }, i) => ({
        label,
        positives: sum(all.map((o) => Number(o.hits?.labels?.[i].positives ?? 0))),
      })),
    }))
    .sort((a, b) => b.count - a.count);

  const days = Array.from({ length: last - first + 1 }, (_, i): Day => {
    const counts = outcomes.map(({ name }) =>
      Number(byDay.get(first + i)?.find((o) => o.outcome === name)?.hits?.count ?? 0),
    );
    return { date: dateOf(first + i), total: sum(counts), counts };
  });
  return { outcomes, days, total: sum(outcomes.map((o) => o.count)) };
}

/** Returns the start of the `length` days that end with the newest decision on a type of event, or else now. */
export function periodStart(stats: DayStats[], event: string, length: number, now = Date.now()) {
  const newest = stats.findLast((d) => d.event === event);
  const end = newest ? Math.min(now, Date.parse(newest.day) + dayMillis) : now;
  const start = end - length * dayMillis;
  return start > 0 ? new Date(start).toISOString() : undefined;
}
