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
export const share = (fraction: number) => `${decimal(100 * fraction)}%`;
export const latency = (seconds = 0) => (seconds < 1 ? `${decimal(seconds * 1000)} ms` : `${decimal(seconds)} s`);

export function bytes(n: Int64 = '0'): string {
  const power = Math.floor(Math.log2(Math.max(1, Number(n))) / 10);
  return `${decimal(Number(n) / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'][power]}`;
}

const providerDigits: Record<string, Partial<Record<string, number>> | undefined> = {
  adyen: { CLP: 2, CVE: 0, IDR: 0, ISK: 2 },
  stripe: { ISK: 2, MGA: 0, UGX: 2 },
};

/** Mirrors internal/monetary, which follows ISO 4217. Intl has the display digits of CLDR, which differ. */
export function minorDigits(currency: string): number {
  if (/^(BIF|CLP|DJF|GNF|ISK|JPY|KMF|KRW|PYG|RWF|UGX|UYI|VND|VUV|XAF|XOF|XPF)$/i.test(currency)) return 0;
  if (/^(BHD|IQD|JOD|KWD|LYD|OMR|TND)$/i.test(currency)) return 3;
  return /^(CLF|UYW)$/i.test(currency) ? 4 : 2;
}

/** Mirrors internal/monetary: only its name tells that an amount's field is in minor units. */
export function inMinorUnits(field: string): boolean {
  const words = field.replace(/([a-z])([A-Z])/g, '$1 $2').split(/[^a-z]+/i);
  const unit =
    /^(cents?|centavos|centimes|centimos|pence|pennies|pais[ae]|kobo|ore|fils|halalas|satang|kopecks|rappen|groszy|minor|subunits?|smallest)$/i;
  return /(cents?|pence|minor|minorunits?)$/i.test(words.join('')) || words.some((word) => unit.test(word));
}

/** Writes an amount of minor units, which may be a provider's, in major units. An unknown currency has two decimals. */
export function money(minor: Int64 | number = '0', currency = '', provider = ''): string {
  if (/^\d+$/.test(currency)) return `${decimal(Number(minor))} minor units of ${currency}`; // a numeric ISO code
  const digits = minorDigits(currency);
  const sent = providerDigits[provider]?.[currency.toUpperCase()] ?? digits;
  // A decimal string is formatted exactly.
  const amount = typeof minor === 'number' ? minor / 10 ** sent : (`${minor}e-${sent}` as `${number}`);
  const format = new Intl.NumberFormat(locale, { minimumFractionDigits: digits, maximumFractionDigits: digits });
  return `${format.format(amount)} ${currency}`.trim();
}

/** Writes an amount whose unit is unknown. A whole one gets no decimals, because it may be in minor units. */
export function plainAmount(amount: number | bigint, currency: string, whole = Number.isInteger(amount)): string {
  const digits = whole ? 0 : minorDigits(currency);
  const options = { minimumFractionDigits: digits, maximumFractionDigits: Math.max(digits, 3) };
  return new Intl.NumberFormat(locale, options).format(amount);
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
