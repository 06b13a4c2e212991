import { type Field, keysIn, type Spec } from '../../lib/apps';
import type { JsonObject } from '../../lib/messages';
import { parseJson } from '../grain/schema';

export interface Member {
  name: string;
  value: unknown;
  /** It is the value of the declared field with that name. */
  isField: boolean;
}

/** Splits a path at its dots. A backslash escapes the next character. */
export const steps = (path: string) => path.match(/(?:\\.|[^.\\])+/gs)!.map((step) => step.replace(/\\(.)/gs, '$1'));

const child = (parent: unknown, step: string) =>
  typeof parent === 'object' && parent ? Object.entries(parent).find(([name]) => name === step)?.[1] : undefined;

/** Returns the fields that are read from paths, and then the event's own members. */
export function membersOf(event: JsonObject, fields: Field[], trims: boolean): Member[] {
  const read = (value: unknown) => (trims && typeof value === 'string' ? value.trim() || null : value);
  const nested = fields.flatMap(({ name, from = [] }) => {
    const values = from.map((path) => read(steps(path).reduce(child, event)));
    const value = values.find((v) => v !== undefined && v !== null);
    return value === undefined ? [] : [{ name, value, isField: true }];
  });
  const own = Object.entries(event).map(([name, value]) => {
    const isField = fields.some((f) => f.name === name && !f.from && !f.value);
    return { name, value: isField ? read(value) : value, isField };
  });
  return [...nested, ...own.filter((m) => !nested.some((n) => n.name === m.name && n.value === m.value))];
}

/** Returns the text of each field that has a value. A computed field has none. */
function fieldTexts(spec: Spec, fields: Field[], json: string) {
  const read = membersOf(parseJson(json) as JsonObject, fields, spec.edition === 2).filter((m) => m.isField);
  return new Map(read.map(({ name, value }) => [name, String(value ?? '')]));
}

/** Returns an event's currency, or ''. The names are those of grains/app/spec/display.go. */
export function currencyOfEvent(spec: Spec, type: string, json: string) {
  const { fields = [] } = spec.events?.find((e) => e.name === type) ?? {};
  const field = fields.find(({ name }) => /^((tx|transaction)_?)?currency(_?code)?$|^ccy$/i.test(name));
  return (field && fieldTexts(spec, fields, json).get(field.name)?.toUpperCase()) ?? '';
}

/** Returns an event's own id, if it has one. */
export function idOfEvent(spec: Spec, type: string, json: string) {
  const { id = '', fields = [] } = spec.events?.find((e) => e.name === type) ?? {};
  return fieldTexts(spec, fields, json).get(id) || undefined;
}

/** Returns the keys that an event names, as ENTITY/KEY. */
export function keysOfEvent(spec: Spec, type: string, json: string) {
  const { fields = [] } = spec.events?.find((e) => e.name === type) ?? {};
  const texts = fieldTexts(spec, fields, json);
  return (spec.entities ?? []).flatMap((entity) =>
    keysIn(entity, fields).flatMap((key) => {
      const parts = key.map(({ name }) => texts.get(name) ?? '');
      const escaped = key.length > 1 ? parts.map((part) => part.replace(/[%/]/g, encodeURIComponent)) : parts;
      return parts.includes('') ? [] : [entity.name, ...escaped].join('/');
    }),
  );
}
