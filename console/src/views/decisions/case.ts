import { extent, max, range, search } from '../../lib/journal';
import type { Alert, HistoryRecord, Payment } from '../../lib/messages';

const alertOf = (record: HistoryRecord) =>
  record.effects?.find((effect) => effect.publish?.stream === 'fraud.alerts')?.publish?.payload as Alert | undefined;

const isApplied = (record: HistoryRecord, ...types: string[]) =>
  record.outcome === 'RECORD_OUTCOME_FOLDED' && types.some((type) => record.type === `granary.account.v1.${type}`);

/** Reads an alert from its account's history, with the payments around it and their labels. Null if it is not there. */
export async function loadCase(grain: string, transaction: string, at: string, signal: AbortSignal) {
  const record = await search(grain, at, (r) => alertOf(r)?.transactionId === transaction, signal);
  const ends = await extent(grain, signal);
  if (!record || !ends) return null;

  // A label follows its charge closely, or has just been added. The middle of a long history is not read.
  const seq = BigInt(record.seq);
  const around = await range(grain, max(ends.first, seq - 500n), seq + 499n, signal);
  const records = [...around, ...(await range(grain, max(seq + 500n, ends.last - 999n), ends.last, signal))];

  const second = (r: HistoryRecord) => Math.floor(Date.parse(r.eventTime ?? r.time) / 1000);
  const labelled = records.filter((r) => isApplied(r, 'Labelled')).sort((a, b) => second(a) - second(b));
  const labels = new Map(labelled.map((r) => [r.payload?.transactionId, r.payload?.fraud ? 'fraud' : 'genuine']));
  const alerts = new Map(records.flatMap((r) => alertOf(r) ?? []).map((alert) => [alert.transactionId, alert]));

  const charges = around
    .filter((r) => isApplied(r, 'Charged'))
    .map((r) => {
      const payment = r.payload as unknown as Payment;
      const id = payment.transactionId;
      return { ...payment, seq: r.seq, time: r.eventTime ?? r.time, label: labels.get(id), alert: alerts.get(id) };
    });
  const index = charges.findIndex((charge) => charge.transactionId === transaction);
  const shown = index < 0 ? charges.slice(-12) : charges.slice(Math.max(0, index - 8), index + 4);
  return { alert: alertOf(record)!, seq: record.seq, label: labels.get(transaction), charges: shown.reverse() };
}
