import type { Int64 } from './messages';

const locale = 'en-US';

export const integer = (n: Int64 | bigint | number = 0) => BigInt(n).toLocaleString(locale);
export const count = (n: Int64 | bigint | number, noun: string) =>
  `${integer(n)} ${noun}${BigInt(n) === 1n ? '' : 's'}`;

/** Rounds a measurement to three digits, or to a whole number. */
export const decimal = (n = 0) =>
  n.toLocaleString(locale, Math.abs(n) < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 });

export const rate = (n = 0) => n.toLocaleString(locale, { maximumFractionDigits: n < 100 ? 1 : 0 });
export const percent = (fraction = 0) => `${(fraction * 100).toFixed(0)}%`;
export const latency = (seconds = 0) => (seconds < 1 ? `${decimal(seconds * 1000)} ms` : `${decimal(seconds)} s`);

export function bytes(n: Int64 = '0'): string {
  const power = Math.floor(Math.log2(Math.max(1, Number(n))) / 10);
  return `${decimal(Number(n) / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'][power]}`;
}

export function money(minor: Int64 = '0', currency = ''): string {
  const digits = /^[a-z]{3}$/i.test(currency)
    ? new Intl.NumberFormat(locale, { style: 'currency', currency }).resolvedOptions().maximumFractionDigits
    : 2;
  const amount = `${minor}e-${digits}` as `${number}`; // a decimal string is formatted exactly
  return `${new Intl.NumberFormat(locale, { minimumFractionDigits: digits }).format(amount)} ${currency}`.trim();
}

export const fromMicros = (micros: Int64 = '0') => new Date(Number(BigInt(micros) / 1000n)).toISOString();

/** Formats a local time, without the date if that is today. */
export function clock(time: string | number): string {
  const [date, today] = [new Date(time), new Date()];
  const text = date.toLocaleString('sv-SE'); // the order of ISO 8601
  return date.toDateString() === today.toDateString() ? text.slice(-8) : text;
}

export const shortType = (type = '') => type.slice(type.lastIndexOf('.') + 1);

/** Turns "REASON_NEW_MERCHANT" with the prefix "REASON_" into "new merchant". */
export const words = (name: string, prefix: string) =>
  String(name).replace(prefix, '').replaceAll('_', ' ').toLowerCase();

export const sentence = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
/** Writes a JSON value, without the quotes that the API puts around 64-bit integers. */
export const literal = (value: unknown) => JSON.stringify(value).replace(/^"(0|-?[1-9]\d{0,19})"$/, '$1');

export const shorten = (text: string, length: number) => (text.length > length ? text.slice(0, length) + '…' : text);
