import { disconnected, request } from '../../lib/api';
import { serverEvents } from '../../lib/events';
import type { Int64 } from '../../lib/messages';

export type Tally = Partial<Record<'events' | 'positive' | 'negative' | 'unlabelled', Int64>>;

export interface Report {
  event: string;
  label?: string;
  firstTime?: string;
  lastTime?: string;
  tested?: Tally;
  outcomes?: { name: string; tested?: Tally; actual?: Tally; shadow?: Tally }[];
  rules?: { name: string; outcome?: string; shadow?: boolean; tested?: Tally; actual?: Tally; failed?: Int64 }[];
  changes?: { actualOutcome?: string; outcome: string; events?: Tally; examples?: string[] }[];
  models?: { name: string; source: string; scored?: Int64; averagePrecision?: number }[];
  warnings?: string[];
}

export interface Progress {
  read?: Int64;
  tested?: Int64;
}

/** Runs BacktestApp. The node stops it when the signal ends the request. */
export async function backtest(message: object, signal: AbortSignal, progress: (p: Progress) => void): Promise<Report> {
  const init = { method: 'POST', body: JSON.stringify(message), signal };
  const response = await request('granary.app.v1.BacktestService/BacktestApp', init, {
    'Content-Type': 'application/json',
  });
  try {
    for await (const events of serverEvents(response)) {
      for (const { event, data = '{}' } of events) {
        const parsed: Progress & { report?: Report; message?: string } = JSON.parse(data);
        if (event === 'error') return Promise.reject(new Error(parsed.message));
        if (parsed.report) return parsed.report;
        if (parsed.read) progress(parsed);
      }
    }
  } catch {
    // The connection broke, as when the stream ends without a report.
  }
  throw disconnected();
}
