import { callApps, type Feature } from '../../lib/apps';
import { words } from '../../lib/format';
import type { Int64 } from '../../lib/messages';
import { units } from './values';

export { elapsed } from './values';

export interface Key {
  app: string;
  entity: string;
  key: string;
}

export interface Value {
  stringValue?: string;
  intValue?: Int64;
  doubleValue?: number | string;
  boolValue?: boolean;
  timeValue?: string;
  listValue?: { values?: Value[] };
}

/** The most serious first. */
const doubts = ['cut', 'incomplete', 'approximate'] as const;
type Doubt = (typeof doubts)[number];

export interface Reading {
  value: Value;
  doubt?: Doubt;
}

export type FeatureRow = { values?: Value[] } & Partial<Record<Doubt, number[]>>;

export function readingsOf(features: string[], row: FeatureRow = {}) {
  const doubt = (i: number) => doubts.find((list) => row[list]?.includes(i));
  return new Map<string, Reading>(features.map((name, i) => [name, { value: row.values?.[i] ?? {}, doubt: doubt(i) }]));
}

/** Returns a key's features by name, now or with the windows ending at a time in Unix milliseconds. */
export async function readFeatures({ app, entity, key }: Key, signal: AbortSignal, millis?: number) {
  type Response = { features?: string[]; rows: FeatureRow[] };
  // The end of the millisecond, so that an event within it counts.
  const at = millis === undefined ? undefined : new Date(millis).toISOString().replace('Z', '999Z');
  const { features = [], rows } = await callApps<Response>('GetFeatures', { app, entity, keys: [key], at }, signal);
  return readingsOf(features, rows[0]);
}

export const isNumeric = (feature: Feature) =>
  !feature.n && !(feature.whole && feature.field?.type === 'TYPE_LIST') && /INT|DOUBLE|BOOL/.test(feature.type);

/** Returns a point of a chart. A value that lacks events would be a wrong one. */
export function toPoint({ value, doubt }: Reading = { value: {} }) {
  const n = value.intValue ?? value.doubleValue ?? value.boolValue;
  return n === undefined || doubt === 'incomplete' || doubt === 'cut' || !Number.isFinite(Number(n)) ? null : Number(n);
}

/** Writes a duration as an app's file does. */
function duration(micros: Int64) {
  const seconds = Number(micros) / 1e6;
  const [unit, length] = Object.entries(units).find(([, length]) => seconds && seconds % length === 0) ?? ['s', 1];
  return `${seconds / length}${unit}`;
}

/** Describes a feature, as in "avg of payment.cents over 30d". */
export function describe(feature: Feature) {
  const { aggregate, event, field, label, windowMicros, where, q, n, role, outcomes, rule, by } = feature;
  const path = feature.amountOf ? [feature.amountOf, 'amount'] : [event, field?.name, feature.member];
  const input = path.filter(Boolean).join('.');
  const parts = [words(aggregate, 'AGGREGATE_'), q ?? n, 'of', label ?? input];
  const filters = [
    windowMicros && `over ${duration(windowMicros)}`,
    feature.aheadMicros && `looking ${duration(feature.aheadMicros)} ahead`,
    feature.sessionMicros && `since the last gap of ${duration(feature.sessionMicros)}`,
    feature.since && `since the last ${feature.since}`,
    by && `by ${by}`,
    role && `as ${role}`,
    outcomes && `with outcome ${outcomes.join(' or ')}`,
    rule && `matching rule ${rule}`,
    feature.unless && `unless ${feature.unless}`,
    where && `where ${where}`,
    aggregate.endsWith('_RATE') && '(stopped events count only if they are labelled)',
  ];
  return [...parts, ...filters].filter(Boolean).join(' ');
}
