// Calls that stream their progress and end with a report.
import { disconnected, request } from '../../lib/api';
import { serverEvents } from '../../lib/events';
import type { Int64 } from '../../lib/messages';

/** Runs a method of granary.app.v1. The node stops it when the signal ends the request. */
export async function streamReport<Report>(
  method: string,
  message: object,
  signal: AbortSignal,
  progress: (p: { read?: Int64 }) => void,
): Promise<Report> {
  const init = { method: 'POST', body: JSON.stringify(message), signal };
  const response = await request(`granary.app.v1.${method}`, init, { 'Content-Type': 'application/json' });
  try {
    for await (const events of serverEvents(response)) {
      for (const { event, data = '{}' } of events) {
        const parsed: { read?: Int64; report?: Report; message?: string } = JSON.parse(data);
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
