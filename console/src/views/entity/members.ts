import type { Field } from '../../lib/apps';
import type { JsonObject } from '../../lib/messages';

export interface Member {
  name: string;
  value: unknown;
  /** It is the value of the declared field with that name. */
  isField: boolean;
}

/** Splits a path at its dots. A backslash escapes the next character. */
const steps = (path: string) => path.match(/(?:\\.|[^.\\])+/gs)!.map((step) => step.replace(/\\(.)/gs, '$1'));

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
