// Rewrites a message for people, by its schema and the names of its fields.
import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf';
import { clock, fromMicros, money } from '../../lib/format';
import type { Json, JsonObject } from '../../lib/messages';

const opaqueTypes = [ScalarType.BYTES, ScalarType.FIXED32, ScalarType.FIXED64];

/** The hashes, packed data and intermediate sums of a built-in kind. */
const isInternal = (field: DescField) =>
  field.parent.typeName.startsWith('granary.') &&
  (opaqueTypes.includes(field.scalar!) || /^squares|^extra_bytes$|_marks$/.test(field.name));

const isInteger = (value: Json) => /^-?\d+$/.test(String(value));

/** Returns the time of a count since 1970, if it is from 1973 to 2200. A smaller one is probably a duration. */
function time(value: Json, unitMicros: bigint) {
  const micros = BigInt(String(value)) * unitMicros;
  return micros >= 10n ** 14n && micros < 7n * 10n ** 15n ? clock(fromMicros(String(micros))) : undefined;
}

type Unit = [name: RegExp, label: string, format: (value: Json, currency?: string) => string | undefined];

const units: Unit[] = [
  [/(_|^)micros$/, '', (value) => time(value, 1n)],
  [/(_|^)hours$/, '$1hour', (value) => time(value, 3_600_000_000n)],
  [/(_|^)minutes?$/, '$1minute', (value) => time(value, 60_000_000n)],
  [
    /(_amount|^amount|_|^)_?cents$/,
    '_amount',
    (value, currency) => (currency === undefined ? currency : money(String(value), currency)),
  ],
  [/half_stars$/, 'stars', (value) => String(Number(value) / 2)],
  [/centistars$/, 'stars', (value) => String(Number(value) / 100)],
];

/** Returns a field's label and value. Only if all its values convert does the label lose the unit. */
function convert(field: DescField, value: Json, currency?: string): [string, Json] {
  const [pattern, label, format] = units.find(([pattern]) => pattern.test(field.name)) ?? [];
  const values = [value].flat() as Json[];
  const texts = values.map((v) => (isInteger(v) ? format?.(v, currency) : undefined));
  if (!pattern || texts.includes(undefined)) return [field.name, value];
  return [field.name.replace(pattern, label!), Array.isArray(value) ? (texts as string[]) : texts[0]!];
}

/** Joins consecutive lists of one length into rows, if their names start alike: recent_ids, recent_cents. */
function joinLists(entries: [string, Json][]) {
  const stem = (name: string) => name.split('_')[0].replace(/(s|ities)$/, '');
  const isColumn = (v: Json): v is Json[] => Array.isArray(v) && v.every((element) => typeof element !== 'object');
  const groups: [string, Json][][] = [];
  for (const [name, value] of entries) {
    const [first, list] = groups.at(-1)?.[0] ?? ['', null];
    const joins = isColumn(list) && isColumn(value) && list.length === value.length && stem(first) === stem(name);
    if (joins) groups.at(-1)!.push([name, value]);
    else groups.push([[name, value]]);
  }
  return groups.map((columns): [string, Json] => {
    const [name, first] = columns[0];
    if (columns.length === 1) return [name, first];
    const short = (name: string) => spaced(name.replace(`${stem(name)}_`, ''));
    const row = (i: number) => columns.map(([name, list]) => [short(name), (list as Json[])[i]]);
    const title =
      columns.every(([other]) => other.startsWith(`${stem(name)}_`)) && !/hour$/.test(name) ? stem(name) : name;
    return [title.replace(/hour$/, 'hours'), (first as Json[]).map((_, i) => Object.fromEntries(row(i)))];
  });
}

const spaced = (name: string) => name.replaceAll('_', ' ').trim();

/**
 * Returns a message with money, times and plain labels, and without internal fields. An amount is in the currency beside
 * it. Otherwise a single one is in the first of "currencies", and a list is converted only if there is no other.
 */
export function readable(desc: DescMessage, json: JsonObject, inherited: string[] = []): JsonObject {
  const own = (Array.isArray(json.currencies) ? json.currencies : []).map((c) =>
    String((c as JsonObject).currency ?? ''),
  );
  const hasCurrency = desc.fields.some((f) => f.name === 'currency');
  const currencies = hasCurrency ? [String(json.currency ?? '')] : own.length ? own : inherited;

  function entry(field: DescField, value: Json): [string, Json] {
    const { message, enum: options } = field;
    const each = (change: (v: Json) => Json): Json =>
      field.fieldKind === 'map'
        ? Object.fromEntries(Object.entries(value as JsonObject).map(([key, v]) => [key, change(v)]))
        : Array.isArray(value)
          ? value.map(change)
          : change(value);
    if (options) {
      const prefix = options.sharedPrefix ?? '';
      return [field.name, each((v) => spaced(String(v).toLowerCase().replace(prefix, '')))];
    }
    if (message?.typeName === 'google.protobuf.Timestamp') return [field.name, each((v) => clock(String(v)))];
    if (message?.typeName.startsWith('google.protobuf.')) return [field.name, value];
    if (message) return [field.name, each((v) => readable(message, v as JsonObject, currencies))];
    if (field.scalar === ScalarType.STRING) return [field.name, value];
    const isKnown = currencies.length < 2 || (own.length > 0 && !Array.isArray(value));
    return convert(field, value, isKnown ? (currencies[0] ?? '') : undefined);
  }

  const present = desc.fields.filter((f) => Object.hasOwn(json, f.jsonName) && !isInternal(f));
  const isEmpty = (value: Json) => JSON.stringify(value) === '{}';
  const entries = joinLists(present.map((f) => entry(f, json[f.jsonName]))).filter(([, value]) => !isEmpty(value));
  const unknown = Object.entries(json).filter(([name]) => !desc.fields.some((f) => f.jsonName === name));
  const labelled = new Map<string, Json>();
  for (const [name, value] of [...entries, ...unknown]) {
    let label = spaced(name) || 'time';
    while (labelled.has(label)) label += '′';
    labelled.set(label, value);
  }
  return Object.fromEntries(labelled);
}

/** Writes a part of the result of `readable` on one line. */
export function inline(value: Json): string {
  if (value === null || typeof value !== 'object') return String(value);
  return Object.values(value).map(inline).join(' · ') || '–';
}
