// Turns a feature's definition and value into a sentence.
import type { Feature } from '../../lib/apps';
import { sentence, words } from '../../lib/format';
import type { Value } from '../entity/features';
import {
  inputType,
  isNull,
  measureOf,
  nounOf,
  numberOf,
  plural,
  singular,
  takesBool,
  windowText,
  withUnit,
} from './units';

/** The text before the value, the value, and the text after it. */
export type Sentence = [string, string, string];

export interface Context {
  entity: string;
  /** The type of the decided event, which a sentence need not repeat. */
  event: string;
  unit?: string;
  currency?: string;
  /** Events may be missing, so null does not mean that there were none. */
  doubted?: boolean;
}

const join = (...parts: unknown[]) => parts.filter(Boolean).join(' ');

function phrasesOf(f: Feature, { entity, event }: Context) {
  const filters = join(
    f.outcomes && `with the outcome ${f.outcomes.join(' or ')}`,
    f.rule && `that matched the rule ${f.rule}`,
    f.unless && `not labelled ${nounOf(f.unless)}`,
  );
  const seconds = Number(f.windowMicros ?? 0) / 1e6;
  const ahead = Number(f.aheadMicros ?? 0) / 1e6;
  const name = f.amountOf ? `${f.amountOf} amount` : (f.member ?? f.field?.name ?? '');
  const noun = nounOf(f.event).replace(/ed$/, 'ed event');
  const events = (n = 2) => join(n === 1 ? noun : plural(noun), filters);
  // An aggregate of a list takes each element as an input.
  const element = f.field?.type === 'TYPE_LIST' && !f.whole && singular(nounOf(f.field.name));
  const inputs = (n = 2) => (element ? join(n === 1 ? element : plural(element), 'in', events()) : events(n));
  return {
    events,
    inputs,
    field: element && !f.member ? element : measureOf(name).noun,
    labelled: f.label && `labelled ${nounOf(f.label)}`,
    having: f.field && !f.label && (!element || f.member) && `with a value for ${nounOf(name)}`,
    among: (filters || f.event !== event) && `among ${events()}`,
    scope: join(
      /(card|device|account|terminal)$/.test(entity) ? 'on' : 'for',
      `this ${nounOf(entity)}`,
      f.role && `as ${nounOf(f.role)}`,
      seconds && `in ${windowText(seconds)}`,
      f.sessionMicros && `since the last gap of ${windowText(Number(f.sessionMicros) / 1e6)}`,
      f.since && `since the last ${nounOf(f.since)}`,
      ahead && `(and up to ${windowText(ahead)} after this event)`,
      f.where && `(where ${f.where})`,
    ),
  };
}

type Phrases = ReturnType<typeof phrasesOf>;

/** Returns what follows the value, if the aggregate is a number or share of things. */
function counted(f: Feature, { events, inputs, field, labelled, having, among, scope }: Phrases, n: number) {
  switch (words(f.aggregate, 'AGGREGATE_')) {
    case 'count':
      return join(inputs(n), labelled, having, scope);
    case 'distinct':
      return join(n === 1 ? field : `different ${plural(field)}`, among, scope);
    case 'sum':
      return takesBool(f) && join(inputs(n), `with ${field}`, scope);
    case 'streak':
      return join(events(n), labelled, 'in the latest streak', scope);
    case 'clean':
      return join(events(n), scope, `since the last one ${labelled}, old enough to have been reported`);
  }
}

/** Returns what the value of any other aggregate is. */
function measured(f: Feature, { events, inputs, field, labelled, having, among, scope }: Phrases): string {
  const isTime = inputType(f) === 'TYPE_TIME';
  const statistic = (name: string) => join(name, field, 'of', f.member ? inputs() : events(), scope);
  const choice = (name: string) => join(name, f.n ? plural(field) : field, among, scope);
  const aggregate = words(f.aggregate, 'AGGREGATE_');
  switch (aggregate) {
    case 'sum':
      return statistic('total');
    case 'avg':
      return takesBool(f) ? join('share of', inputs(), `with ${field}`, scope) : statistic('average');
    case 'min':
      return statistic(isTime ? 'earliest' : 'smallest');
    case 'max':
      return statistic(isTime ? 'latest' : 'largest');
    case 'stddev':
      return statistic('standard deviation of the');
    case 'quantile':
      return statistic(f.q === 0.5 ? 'median' : `${+((f.q ?? 0) * 100).toFixed(6)}% quantile of the`);
    case 'top':
      return choice('most frequent');
    case 'first':
    case 'last':
      return choice(aggregate);
    case 'together':
      return join(plural(field), `most often in the same ${nounOf(f.by ?? '')}'s`, events(), scope);
    case 'since first':
    case 'since last':
      return join(aggregate.replace('since ', ''), inputs(1), labelled, having, scope);
    case 'since streak':
      return join('start of the latest streak of', events(), labelled, scope);
    case 'rate':
      return `${join('share of', events(), labelled, scope)}, not counting stopped ones that had no label`;
    default:
      return statistic(aggregate);
  }
}

export function featureSentence(f: Feature, value: Value, context: Context): Sentence {
  const phrases = phrasesOf(f, context);
  const [n, unit] = [numberOf(value), context.unit];
  const things = counted(f, phrases, n);
  if (things && !isNull(value)) return ['', withUnit(value), ` ${things}`];
  const subject = `${sentence(things || measured(f, phrases))}: `;
  if (isNull(value)) return [subject, context.doubted ? 'unknown' : 'none', ''];
  if (unit !== 'elapsed') return [subject, withUnit(value, unit, context.currency), ''];
  return [subject, withUnit({ doubleValue: Math.abs(n) }, unit), n < 0 ? ' later' : ' earlier'];
}

/** Describes a field or a derived value. */
export function namedSentence(name: string, value: Value, unit?: string, currency?: string): Sentence {
  const noun = Number.isNaN(numberOf(value)) ? nounOf(name) : measureOf(name).noun;
  return [`${sentence(noun)}: `, isNull(value) ? 'no value' : withUnit(value, unit, currency), ''];
}
