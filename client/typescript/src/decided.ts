// Decisions in the stream app.decisions, which has them in the protobuf JSON mapping.
import type { Decision } from './app.js';
import { parseInteger, type Json } from './json.js';

/** @internal */
export const decidedType = 'granary.app.v1.Decided';

interface Value {
  stringValue?: string;
  intValue?: string;
  doubleValue?: number | string;
  boolValue?: boolean;
  timeValue?: string;
  listValue?: { values?: Value[] };
}

type Result = Pick<Decision, 'outcome'> & Partial<Pick<Decision, 'rule' | 'matched' | 'points'>>;

interface ProtoDecision
  extends Result, Partial<Pick<Decision, 'id' | 'failed' | 'unavailable' | 'listed' | 'stopped' | 'holdout'>> {
  version: number;
  features?: string[];
  row?: { values?: Value[]; approximate?: number[]; incomplete?: number[]; cut?: number[] };
  scores?: { model: string; value?: number | string; shadow?: boolean }[];
  contributions?: { model: string; feature: string; value?: Value; effect?: number }[];
  shadow?: Result;
  lookups?: { list: string; key?: string; entry?: string; values?: Value[]; columns?: string[] }[];
}

/**
 * Converts a granary.app.v1.Decided to what `decide` returned.
 * @internal
 */
export function readDecision(decided: Json): Decision {
  const { decision } = decided as unknown as { decision: ProtoDecision };
  const { id = '', rule = '', matched = [], failed = [], unavailable = [], scores = [], ...rest } = decision;
  const { contributions = [], lookups, features = [], row, ...same } = rest;
  return {
    ...same,
    ...{ id, rule, matched, failed, unavailable, degraded: unavailable.length > 0 },
    ...toFeatures(features, row),
    scores: toScores(scores),
    contributions: contributions.map(({ value, effect = 0, ...names }) => ({
      ...names,
      value: toValue(value),
      effect,
    })),
    shadow: toShadow(decision),
    ...(lookups && { lookups: lookups.map(toLookup) }),
  };
}

function toFeatures(names: string[], row: ProtoDecision['row']) {
  const namesAt = (indexes: number[] = []) => indexes.map((i) => names[i]!);
  return {
    features: Object.fromEntries(names.map((name, i) => [name, toValue(row?.values?.[i])])),
    approximate: namesAt(row?.approximate),
    incomplete: namesAt(row?.incomplete),
    ...(row?.cut && { cut: namesAt(row.cut) }),
    ...(!row && { featuresUnavailable: true }),
  };
}

function toShadow(decision: ProtoDecision): Decision['shadow'] {
  const scores = decision.scores?.filter((score) => score.shadow) ?? [];
  if (!decision.shadow && !scores.length) return null;
  // Without shadow rules, the live result stands.
  const { outcome, rule = '', matched = [], points } = decision.shadow ?? { ...decision, matched: [] };
  return { outcome, rule, matched, scores: toScores(scores), ...(points !== undefined && { points }) };
}

function toScores(scores: NonNullable<ProtoDecision['scores']>): Decision['scores'] {
  return Object.fromEntries(scores.map(({ model, value }) => [model, toNumber(value)]));
}

function toLookup({ list, key = '', entry, values = [], columns = [] }: NonNullable<ProtoDecision['lookups']>[number]) {
  const named = values.map((value, i) => [columns[i]!, toValue(value)] as const);
  return { list, key, entry: entry ?? null, values: Object.fromEntries(named) };
}

function toValue({ stringValue, intValue, doubleValue, boolValue, timeValue, listValue }: Value = {}): Json {
  if (intValue) return parseInteger(intValue);
  if (timeValue) return timeValue.replace(/(\.\d+?)0+Z/, '$1Z'); // protobuf pads the fraction with zeros
  if (listValue) return (listValue.values ?? []).map((element) => toValue(element));
  return stringValue ?? boolValue ?? toNumber(doubleValue);
}

/** Protobuf has infinities and NaN as text, and `decide` as null. */
function toNumber(value?: number | string): number | null {
  return typeof value === 'number' ? value : null;
}
