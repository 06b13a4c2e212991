import {
  createFileRegistry,
  type DescEnum,
  type DescField,
  type DescMessage,
  fromBinary,
  ScalarType,
} from '@bufbuild/protobuf';
import { base64Decode } from '@bufbuild/protobuf/wire';
import { FileDescriptorSetSchema, isWrapperDesc } from '@bufbuild/protobuf/wkt';
import { call } from '../../lib/api';
import type { Json, Kind } from '../../lib/messages';

/** How a value is edited. The hint is its type, or an example of it. */
export type Shape = { hint: string } & (
  | { form: 'text' | 'int64' | 'int32' | 'real' | 'json' }
  | { form: 'bool' | 'enum'; options: string[] }
  | { form: 'list' | 'map'; element: Shape }
  | { form: 'message'; fields: () => { name: string; oneof?: string; shape: Shape }[] } // lazy, for recursive types
);

/** What the user has entered. Numbers stay text, so that no digit is lost. */
export interface Draft {
  /** The key of a map entry. */
  key: string;
  text: string;
  /** Elements, entries or fields. Empty for an unset message. */
  children: Draft[];
}

const wellKnown: Record<string, Shape> = {
  Timestamp: { form: 'text', hint: '2026-01-31T12:00:00Z' },
  Duration: { form: 'text', hint: '90s' },
  FieldMask: { form: 'text', hint: 'field,other.field' },
};

/** Returns a kind with the schemas of its messages. */
export async function describeKind(kind: string, signal: AbortSignal) {
  const described = await call<{ kind: Kind; fileDescriptorSet: string }>('KindService/Describe', { kind }, signal);
  const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, base64Decode(described.fileDescriptorSet)));
  return { ...described.kind, registry };
}

export function messageShape(message: DescMessage): Shape {
  if (isWrapperDesc(message)) return fieldShape(message.fields[0]);
  if (message.typeName.startsWith('google.protobuf.')) return wellKnown[message.name] ?? { form: 'json', hint: 'JSON' };
  const fields = () => message.fields.map((f) => ({ name: f.jsonName, oneof: f.oneof?.name, shape: fieldShape(f) }));
  return { form: 'message', hint: message.name, fields };
}

function fieldShape(field: DescField): Shape {
  const element = field.message
    ? messageShape(field.message)
    : field.enum
      ? enumShape(field.enum)
      : scalarShape(field.scalar!);
  const form = field.fieldKind;
  return form === 'list' || form === 'map' ? { form, element, hint: form } : element;
}

const enumShape = ({ name, values }: DescEnum): Shape => ({
  form: 'enum',
  hint: name,
  options: values.map((v) => v.name),
});

function scalarShape(type: ScalarType): Shape {
  const hint = ScalarType[type].toLowerCase();
  if (hint === 'bool') return { form: 'bool', hint, options: ['false', 'true'] };
  if (hint === 'string' || hint === 'bytes') return { form: 'text', hint: hint === 'bytes' ? 'bytes in base64' : hint };
  return { form: hint.endsWith('64') ? 'int64' : hint.endsWith('32') ? 'int32' : 'real', hint };
}

export const blank = (): Draft => ({ key: '', text: '', children: [] });

/** Returns a draft that counts as set. */
export function newDraft(shape: Shape): Draft {
  if (shape.form === 'message') return { ...blank(), text: 'set', children: shape.fields().map(blank) };
  return { ...blank(), text: 'options' in shape ? shape.options[0] : '' };
}

/** Returns a draft in the protobuf JSON mapping, or undefined if it is unset. */
export function toJson(shape: Shape, { text, children }: Draft): Json | undefined {
  if (!text && !children.length) return undefined;
  const element = (of: Shape, draft: Draft) => toJson(of, draft) ?? (of.form === 'text' ? '' : 0);
  switch (shape.form) {
    case 'message': {
      const entries = shape.fields().map((field, i) => [field.name, toJson(field.shape, children[i])]);
      return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
    }
    case 'list':
      return children.map((child) => element(shape.element, child));
    case 'map':
      return Object.fromEntries(children.map((child) => [child.key, element(shape.element, child)]));
    case 'json':
      return parseJson(text);
    case 'bool':
      return text === 'true';
    case 'int32':
    case 'real':
      return Number.isFinite(Number(text)) ? Number(text) : text;
    default:
      return text;
  }
}

/** Like JSON.parse, but a number that a double would turn into another integer becomes a string, as the API expects. */
export function parseJson(text: string): Json {
  JSON.parse(text); // reports a syntax error at its original position
  const keepExact = (token: string) => (token[0] !== '"' && Math.abs(Number(token)) >= 2 ** 53 ? `"${token}"` : token);
  return JSON.parse(text.replace(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g, keepExact));
}
