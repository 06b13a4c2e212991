// Values with their units. An app declares none, so they follow from aggregates and from names such as amount_cents.
import type { Feature, Spec } from '../../lib/apps';
import { count, decimal, inMinorUnits, money, plainAmount } from '../../lib/format';
import type { Value } from '../entity/features';
import { formatValue } from '../entity/values';
import { currencyInName, paidField, providerOf } from '../outcomes/amount';

const lengths = { day: 86_400, hour: 3600, minute: 60, second: 1 };

/** Writes seconds in the largest unit and the next one, as in "28 days 1 hour". */
export function duration(seconds: number): string {
  if (seconds < 0) return `minus ${duration(-seconds)}`;
  const units = Object.entries(lengths);
  const i = units.findIndex(([, length]) => seconds >= length);
  if (i < 0 || !Number.isFinite(seconds)) return `${decimal(seconds)} seconds`;
  const [[unit, length], [smaller, smallerLength] = units[i]] = units.slice(i);
  const rest = Math.floor((seconds % length) / smallerLength);
  return count(Math.floor(seconds / length), unit) + (rest ? ` ${count(rest, smaller)}` : '');
}

/** Writes the length of a window without rounding. */
export function windowText(seconds: number): string {
  const exact = Object.entries(lengths).find(([, length]) => seconds % length === 0);
  return exact ? count(seconds / exact[1], exact[0]) : `${seconds} seconds`;
}

export const nounOf = (name: string) =>
  name
    .replace(/([a-z])([A-Z])/g, '$1 $2')
    .replace(/[_.]+/g, ' ')
    .toLowerCase()
    .replace(/\b(ip|id|sku|url|bin|iban|usd|eur|gbp)\b/g, (word) => word.toUpperCase());

export function plural(noun: string): string {
  if (/(ss|us|x|ch|sh)$/.test(noun)) return `${noun}es`;
  return noun.endsWith('s') ? noun : `${noun.replace(/([^aeiou])y$/, '$1ie')}s`;
}

export const singular = (noun: string) =>
  noun
    .replace(/ies$/, 'y')
    .replace(/(ss|x|ch|sh)es$/, '$1')
    .replace(/([^su])s$/, '$1');

const unitsOf = {
  amount: ['cents', 'pence', 'minor', 'dollars', 'euros', 'USD', 'EUR', 'GBP'],
  duration: ['ms', 'millis', 'seconds', 'minutes', 'hours', 'days'],
  distance: ['km', 'meters', 'miles'],
  speed: ['kmh', 'mph'],
  weight: ['grams', 'kg'],
  size: ['bytes'],
};

/** Splits the name of a number into what it measures and its unit, if it ends with one. */
export function measureOf(name: string): { noun: string; unit?: string } {
  const words = nounOf(name).split(' ');
  const unit = words.pop()!;
  const quantity = Object.entries(unitsOf).find(([, units]) => units.includes(unit))?.[0];
  // In tries_7_days and cost_per_km, the last word is not the unit.
  if (!quantity || /^(\d+|per)$/.test(words.at(-1) ?? '')) return { noun: nounOf(name) };
  // In usd_cents, the currency belongs to the unit.
  const currency = unit === 'cents' && /^(USD|EUR|GBP)$/.test(words.at(-1) ?? '') ? `${words.pop()} ` : '';
  return { noun: words.join(' ') || quantity, unit: currency + unit };
}

export const isNull = (v: Value) => (v.listValue ? !v.listValue.values : !Object.keys(v).length);
export const numberOf = (v: Value) => Number(v.intValue ?? v.doubleValue);

/** A minor unit may name its provider, as in "cents of adyen". */
export const providerIn = (unit = ''): string | undefined => unit.split(' of ')[1];

/** GetCase has already converted a provider's minor units. */
export const withoutProvider = (unit?: string) => unit?.split(' of ')[0];

function withProvider(unit: string | undefined, spec: Spec, event: string | undefined, field: string) {
  const provider = isMinor(unit) && providerOf(spec, event ?? '', field);
  return provider ? `${unit} of ${provider}` : unit;
}

/** Returns the currency of a minor unit, which is the event's unless the unit names one. */
function currencyOf(named: string, ofEvent: string): string | undefined {
  const [unit] = named.split(' of ');
  if (unit === 'cents' || unit === 'minor') return ofEvent;
  return unit === 'pence' ? 'GBP' : /^(\w+) cents$/.exec(unit)?.[1];
}

export const isMinor = (unit = '') => currencyOf(unit, '') !== undefined;
/** Reports whether a unit is the minor one of each event's own currency. */
export const isUnconverted = (unit = '') => currencyOf(unit, '') === '';
const isMajor = (unit = '') => unit.endsWith('major');

/**
 * The units "elapsed", "share" and "code" stand for seconds, a fraction, and an integer such as a postal code. "major"
 * is money in the event's currency, and "EUR major" in a fixed one.
 */
export function withUnit(v: Value, unit?: string, eventCurrency = ''): string {
  if (isNull(v)) return 'none';
  if (v.listValue) return v.listValue.values!.map((element) => withUnit(element, unit, eventCurrency)).join(', ');
  if (v.boolValue !== undefined) return v.boolValue ? 'yes' : 'no';
  const text = formatValue(undefined, v);
  if (!unit || Number.isNaN(numberOf(v))) return text;
  const currency = currencyOf(unit, eventCurrency);
  if (currency !== undefined) return money(v.intValue ?? numberOf(v), currency, providerIn(unit));
  if (isMajor(unit)) {
    const code = unit === 'major' ? eventCurrency : unit.split(' ')[0];
    return `${plainAmount(numberOf(v), code)} ${code}`.trim();
  }
  if (unit === 'elapsed') return duration(numberOf(v));
  if (unit === 'share') return `${decimal(numberOf(v) * 100)}%`;
  return unit === 'code' ? (v.intValue ?? text) : `${text} ${unit}`;
}

export const inputType = ({ field, member }: Feature) =>
  field?.members?.find(({ name }) => name === member)?.type ?? field?.element ?? field?.type;
export const takesBool = (f: Feature) => inputType(f) === 'TYPE_BOOL';

export const fieldsOf = (spec: Spec, event?: string) => spec.events?.find((e) => e.name === event)?.fields ?? [];

export const expressionOf = (spec: Spec, event: string | undefined, name: string) =>
  fieldsOf(spec, event).find((f) => f.name === name)?.value ?? spec.derived?.find((d) => d.name === name)?.expression;

const currencyNames: Record<string, string> = { dollars: 'USD', euros: 'EUR', USD: 'USD', EUR: 'EUR', GBP: 'GBP' };

const scalesBy100 = (expression = '') => /\b(100|0\.01)\b/.test(expression);

/** Returns the unit that a name states. `eur: cents * rate` is in cents, unless it divides by 100. */
function statedUnit(spec: Spec, event: string | undefined, name: string): string | undefined {
  const { unit } = measureOf(name);
  const expression = expressionOf(spec, event, name) ?? '';
  const staysMinor = expression.match(/\w+/g)?.some(inMinorUnits) && !scalesBy100(expression);
  return unit && currencyNames[unit] && staysMinor ? `${currencyNames[unit]} cents` : unit;
}

/** Returns what a field's name and expression say about money. `minor` is undefined if they give no unit. */
function moneyIn(spec: Spec, event: string, name: string): { minor?: boolean; currency?: string } {
  const unit = statedUnit(spec, event, name) ?? '';
  const currency = currencyInName(name) || currencyOf(unit, '') || currencyNames[unit];
  if (inMinorUnits(name) || isMinor(unit)) return { minor: true, currency };
  const expression = expressionOf(spec, event, name);
  const isDivided = scalesBy100(expression) && expression!.match(/\w+/g)!.some(inMinorUnits);
  return currency || isDivided ? { minor: false, currency } : {};
}

/** Returns the unit of a label's amount. What its field does not state is as in the amount of the labelled event. */
export function amountUnit(spec: Spec, label: string): string | undefined {
  const { event = '', sources } = spec.labels?.find(({ name }) => name === label) ?? {};
  const source = sources?.find(({ amount }) => amount);
  if (!source?.amount) return undefined;
  const stated = statedUnit(spec, source.event, source.amount);
  const own = moneyIn(spec, source.event, source.amount);
  if (stated && own.minor === undefined) return stated; // it is no money

  // The price in a request for a list is not what the visitor has paid.
  const field = spec.rank?.some(({ name }) => name === event) ? undefined : paidField(spec, event);
  if (!field && !own.minor) return stated;
  const paid = field ? moneyIn(spec, event, field) : {};
  const unit = [own.currency ?? paid.currency, (own.minor ?? paid.minor) ? 'cents' : 'major'].filter(Boolean).join(' ');
  return withProvider(unit, spec, source.event, source.amount);
}

/** Returns the label to which a field gives its amount. */
export const labelOfAmount = ({ labels }: Spec, event: string | undefined, field: string) =>
  labels?.find((l) => l.sources?.some((source) => source.event === event && source.amount === field))?.name;

/** Returns the unit of a field or derived value. */
export function namedUnit(spec: Spec, event: string | undefined, name: string): string | undefined {
  const label = labelOfAmount(spec, event, name);
  return withProvider(statedUnit(spec, event, name), spec, event, name) ?? (label && amountUnit(spec, label));
}

/** Returns the one currency that a feature's condition admits. */
function onlyCurrency({ where = '' }: Feature) {
  const required = /(?:^|&& *)\w*(?:currency|ccy)\w* *== *["']([a-z]{3})["']/i.exec(where)?.[1];
  return where.includes('||') ? undefined : required?.toUpperCase();
}

export function unitOf(f: Feature, spec: Spec): string | undefined {
  if (f.aggregate.includes('SINCE')) return 'elapsed';
  if (f.aggregate.endsWith('_RATE') || (f.aggregate.endsWith('_AVG') && takesBool(f))) return 'share';
  if (/COUNT|DISTINCT|STREAK|CLEAN/.test(f.aggregate) || takesBool(f)) return undefined;
  const unit = f.amountOf ? amountUnit(spec, f.amountOf) : namedUnit(spec, f.event, f.member ?? f.field?.name ?? '');
  if (unit && isUnconverted(unit) && onlyCurrency(f)) return unit.replace(/^\w+/, `${onlyCurrency(f)} cents`);
  if (unit === 'major' && onlyCurrency(f)) return `${onlyCurrency(f)} major`;
  return unit ?? (/TOP|LAST|FIRST|TOGETHER/.test(f.aggregate) ? 'code' : undefined);
}

/** Writes a feature for a table: money and shares with their units, and the rest as plain values. */
export function featureText(f: Feature, spec: Spec, v: Value = {}, currency = ''): string {
  const unit = unitOf(f, spec);
  const hasUnit = unit === 'share' || isMinor(unit) || isMajor(unit);
  return hasUnit && !isNull(v) ? withUnit(v, unit, currency) : formatValue(f, v);
}

/** Adds the major units to the text of an event's member, as in "1250 (12.50 EUR)". */
export function memberText(name: string, text: string, eventCurrency = '', unit = measureOf(name).unit): string {
  const currency = currencyOf(unit ?? '', eventCurrency);
  return currency === undefined || !/^-?\d+$/.test(text)
    ? text
    : `${text} (${money(text, currency, providerIn(unit))})`;
}
