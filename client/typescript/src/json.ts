// JSON with exact 64-bit integers.
import { randomUUID } from 'node:crypto';

/** A JSON value. An integer is a bigint if a number cannot hold it exactly. */
export type Json = null | boolean | number | bigint | string | Json[] | JsonObject;
export type JsonObject = { [name: string]: Json };

// JSON.parse and JSON.stringify pass a large integer as text with this prefix, which no input has.
const marker = `${randomUUID()}:`;
const marked = new RegExp(`"${marker}([-+.\\de]+)"`, 'g');
const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Returns a number if that is exact. */
export function parseInteger(text: string): number | bigint {
  return Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text);
}

/** A number with more than `maxDigits` digits is read as a double. */
export function parse(text: string, maxDigits = 20): Json {
  if (!/(?:^|[:,[])\s*-?\d{16}/.test(text)) return JSON.parse(text) as Json;
  const large = new RegExp(`^-?\\d{16,${maxDigits}}$`);
  const quoted = text.replace(stringOrNumber, (token) => (large.test(token) ? `"${marker}${token}"` : token));
  return JSON.parse(quoted, (_, value: unknown) =>
    typeof value === 'string' && value.startsWith(marker) ? parseInteger(value.slice(marker.length)) : value,
  ) as Json;
}

/** Returns undefined unless the text is a JSON object. */
export function parseObject(text: string, maxDigits?: number): object | undefined {
  try {
    const value = parse(text, maxDigits);
    return value && typeof value === 'object' && !Array.isArray(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Encodes a protobuf message. Its large integers are text, because a payload passes through doubles. */
export function stringifyProto(value: unknown): string {
  return JSON.stringify(value, replacer(''));
}

/** Encodes plain JSON, such as an event of an app. */
export function stringify(value: unknown): string {
  return JSON.stringify(value, replacer(marker)).replace(marked, '$1');
}

/** The replacer refuses what JSON.stringify would silently turn into null or {}. */
function replacer(bigPrefix: string) {
  return function (this: Record<string, unknown>, name: string, value: unknown): unknown {
    const original = this[name]; // before toJSON
    if (typeof original === 'bigint') {
      return Number.isSafeInteger(Number(original)) ? Number(original) : `${bigPrefix}${original}`;
    }
    if (original instanceof Uint8Array) return Buffer.from(original).toString('base64');
    if (original instanceof Map) return Object.fromEntries(original as Map<string, unknown>);
    if (original instanceof Set) return [...(original as Set<unknown>)];
    if ((typeof original === 'number' || original instanceof Date) && !Number.isFinite(Number(original))) {
      throw new TypeError(`cannot send ${String(original)} as ${JSON.stringify(name)}; use null for an absent value`);
    }
    // The digits of such a number may have been rounded. With an exponent, only a double field takes it.
    if (bigPrefix && typeof original === 'number' && Math.abs(original) > Number.MAX_SAFE_INTEGER) {
      return `${bigPrefix}${original.toExponential()}`;
    }
    return value;
  };
}

/** Returns a google.protobuf.Duration. */
export function formatDuration(ms: number): string {
  return `${(ms / 1000).toFixed(6)}s`;
}

/** Returns the milliseconds of a google.protobuf.Duration. */
export function parseDuration(text: string): number {
  return 1000 * parseFloat(text);
}
