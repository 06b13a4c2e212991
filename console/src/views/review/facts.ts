// A decision's features as sentences, grouped by entity.
import type { Spec } from '../../lib/apps';
import { sentence } from '../../lib/format';
import { type Reading, readingsOf } from '../entity/features';
import { currencyOfEvent } from '../entity/members';
import type { Case, Details } from './cases';
import { featureSentence, namedSentence, type Sentence } from './sentences';
import { expressionOf, fieldsOf, isNull, isUnconverted, namedUnit, nounOf, unitOf } from './units';

export interface Definitions {
  /** The version that decided. */
  decided: Spec;
  active: Spec;
}

export interface Fact {
  name: string;
  sentence: Sentence;
  doubt?: string;
  expression?: string;
}

export interface Group {
  title: string;
  key?: string;
  note?: string;
  facts: Fact[];
}

function targetOf({ entities = [] }: Spec, role: string) {
  const targets = entities.flatMap((entity) =>
    (entity.roles ?? [entity]).map(({ name, key }) => ({ name, key, entity })),
  );
  return targets.find(({ name }) => name === role);
}

function featureOf(spec: Spec, column: string) {
  const [role, name] = column.split('.');
  return targetOf(spec, role)?.entity.features?.find((f) => f.name === name);
}

/** Returns the unit of any column. A sum or difference has the unit that all its terms share. */
export function columnUnit(spec: Spec, event: string, name: string): string | undefined {
  const feature = featureOf(spec, name);
  if (feature) return unitOf(feature, spec);
  if (!/^\w+$/.test(name)) return undefined;
  const terms = expressionOf(spec, event, name)?.split(/[+-]/) ?? [];
  const units = new Set(terms.map((term) => columnUnit(spec, event, term.trim())));
  return namedUnit(spec, event, name) ?? (units.size === 1 ? [...units][0] : undefined);
}

/** The currency of a case is that of its amount, which may have been converted from the event's. */
const isConverted = (spec: Spec, { amountField = '', currency = 'none' }: Case) =>
  spec.derived?.some(({ name }) => name === amountField) ||
  nounOf(amountField).toUpperCase().split(' ').includes(currency);

export const eventCurrency = (spec: Spec, { case: c, json }: Details) =>
  isConverted(spec, c) ? currencyOfEvent(spec, c.event, json ?? '{}') : c.currency;

/** The queue lacks the events, so minor units of an unknown currency stay as they were sent. */
export function shownUnit(spec: Spec, c: Case, name: string) {
  const unit = columnUnit(spec, c.event, name);
  if (!isConverted(spec, c)) return unit;
  if (unit === 'major') return undefined;
  return isUnconverted(unit) ? 'minor units' : unit;
}

export function factOf(spec: Spec, details: Details, name: string, reading: Reading): Fact {
  const { case: c, decision } = details;
  const { event } = c;
  const currency = eventCurrency(spec, details);
  const { value, doubt } = reading;
  const feature = featureOf(spec, name);
  if (!feature) {
    const expression = expressionOf(spec, event, name);
    return { name, doubt, expression, sentence: namedSentence(name, value, columnUnit(spec, event, name), currency) };
  }
  const [role] = name.split('.');
  const entity = targetOf(spec, role)!.entity.name;
  const stale = decision.unavailable?.some((other) => other === role || other === entity);
  const doubted = stale || doubt === 'cut' || doubt === 'incomplete';
  return {
    name,
    doubt: doubt ?? (stale ? 'not read in time' : undefined),
    sentence: featureSentence(feature, value, { entity, event, unit: unitOf(feature, spec), currency, doubted }),
  };
}

/** The response has the keys of the active version, which belong to the features only if both read them alike. */
function readAlike({ decided, active }: Definitions, event: string, role: string) {
  const [then, now] = [decided, active].map((spec) => {
    const all = fieldsOf(spec, event);
    const key = targetOf(spec, role)?.key.map(({ name }) => all.find((f) => f.name === name));
    return JSON.stringify([spec.edition, key, key?.some((f) => f?.value) && all]);
  });
  return then === now;
}

export function groupsOf(definitions: Definitions, details: Details): Group[] {
  const readings = [...readingsOf(details.decision.features ?? [], details.decision.row)];
  const roleOf = (name: string) => (name.includes('.') ? name.split('.')[0] : '');
  const roles = new Set(readings.map(([name]) => roleOf(name)).sort((a, b) => Number(!a) - Number(!b)));
  return [...roles].map((role) => {
    const own = readings.filter(([name]) => roleOf(name) === role);
    const facts = own.map(([name, reading]) => factOf(definitions.decided, details, name, reading));
    const title = role ? sentence(nounOf(role)) : 'Derived values';
    if (!role || !readAlike(definitions, details.case.event, role)) return { title, facts };
    const key = details.keys?.find((k) => k.role === role)?.key;
    if (key || own.some(([, { value }]) => !isNull(value))) return { title, key, facts };
    return { title, note: `The event has no ${nounOf(role)}.`, facts: [] };
  });
}
