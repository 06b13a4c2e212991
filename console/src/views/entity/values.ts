// Writes the values of features as text.
import type { Feature } from '../../lib/apps';
import { clock, integer } from '../../lib/format';
import type { Value } from './features';

export const units = { d: 86_400, h: 3600, m: 60, s: 1 };

export function elapsed(seconds: number) {
  const [unit, length] = Object.entries(units).find(([, length]) => Math.abs(seconds) >= length) ?? ['s', 1];
  return `${(seconds / length).toLocaleString('en-US', { maximumFractionDigits: 1 })} ${unit === 'm' ? 'min' : unit}`;
}

const formatNumber = (feature: Feature | undefined, n: number) =>
  feature?.aggregate.includes('SINCE')
    ? elapsed(n)
    : n.toLocaleString('en-US', Math.abs(n) < 1 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 2 });

export function formatValue(feature: Feature | undefined, v: Value = {}): string {
  if (v.listValue) return v.listValue.values?.map((element) => formatValue(feature, element)).join(', ') ?? 'null';
  if (v.intValue !== undefined) return integer(v.intValue);
  if (v.doubleValue !== undefined) return formatNumber(feature, Number(v.doubleValue));
  return v.timeValue ? clock(v.timeValue) : String(v.stringValue ?? v.boolValue ?? null);
}
