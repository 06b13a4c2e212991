// SQL values as text and files. The files have the format of `granary sql -o csv` and `-o json`.
import type { Int64 } from '../../lib/messages';

export interface Column {
  name?: string;
  type?: string;
}

export interface Value {
  integer?: Int64;
  real?: number | string;
  text?: string;
  blob?: string;
}

export interface QueryResponse {
  columns?: Column[];
  rows?: { values: Value[] }[];
  truncated?: boolean;
  warnings?: string[];
  stats?: { rowsScanned?: Int64; elapsed?: string };
}

export interface Cell {
  kind: 'null' | 'boolean' | 'number' | 'text' | 'blob';
  text: string;
}

export const hasType = (column: Column, type: string) => column.type === `COLUMN_TYPE_${type}`;

export function cell(column: Column, { integer, real, text, blob }: Value): Cell {
  if (integer !== undefined) {
    const boolean = hasType(column, 'BOOLEAN') && (integer === '0' || integer === '1');
    return boolean ? { kind: 'boolean', text: String(integer === '1') } : { kind: 'number', text: integer };
  }
  if (typeof real === 'number') return { kind: 'number', text: String(real).replace(/^-?\d+$/, '$&.0') };
  if (real !== undefined) return { kind: 'text', text: real }; // infinity
  if (text !== undefined)
    return { kind: hasType(column, 'UNSIGNED') && /^[1-9]\d*$/.test(text) ? 'number' : 'text', text };
  if (blob === undefined) return { kind: 'null', text: 'NULL' };
  const hex = Array.from(atob(blob), (c) => c.charCodeAt(0).toString(16).padStart(2, '0'));
  return { kind: 'blob', text: `x'${hex.join('')}'` };
}

/** Returns a timestamp's text in RFC 3339, or undefined for other text. */
export const rfc3339 = (text: string) =>
  /^\d{4}-\d\d-\d\d([ T]\d\d:\d\d(:\d\d(\.\d+)?)?)?$/.test(text)
    ? (text.length > 10 ? text.replace(' ', 'T') : text + 'T00:00:00') + 'Z'
    : undefined;

function uniqueNames(columns: Column[]): string[] {
  const given = columns.map((column) => column.name || 'column');
  const taken = given.map((name) => name.toLowerCase());
  return given.map((name, i) => {
    let unique = name;
    for (let n = 2; ![i, -1].includes(taken.indexOf(unique.toLowerCase())); n++) unique = `${name}_${n}`;
    taken[i] = unique.toLowerCase();
    return unique;
  });
}

/** Matches text that a spreadsheet runs as a formula, or reads as a number with other digits. */
const spreadsheetHazard = /^(?:[\t\r\n]|[\s\p{Z}]*[-=+@＝＋－＠]|(?:0\d+|\d{16,}|\d+[eE]\d+)$)/u;

/** Returns the first text that gets a quote before it in the CSV. */
export const firstEscaped = (cells: Cell[][]) =>
  cells.flat().find(({ kind, text }) => kind === 'text' && spreadsheetHazard.test(text))?.text;

export function toCSV({ columns = [], rows = [] }: QueryResponse): string {
  const quote = (text: string) => `"${spreadsheetHazard.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`;
  const field = ({ kind, text }: Cell) => (kind === 'text' ? quote(text) : kind === 'null' ? '' : text);
  const lines = rows.map(({ values }) => values.map((value, i) => field(cell(columns[i], value))));
  return [uniqueNames(columns).map(quote), ...lines].map((fields) => fields.join(',') + '\n').join('');
}

/** Writes the text directly, because JSON.stringify cannot write a 64-bit number. */
export function toJSONLines({ columns = [], rows = [] }: QueryResponse): string {
  const names = uniqueNames(columns).map((name) => JSON.stringify(name));
  const member = (value: Value, i: number) => `${names[i]}:${jsonText(columns[i], value)}`;
  return rows.map(({ values }) => `{${values.map(member).join(',')}}\n`).join('');
}

function jsonText(column: Column, value: Value): string {
  const { kind, text } = cell(column, value);
  if (kind === 'blob') return JSON.stringify(value.blob);
  if (kind !== 'text') return kind === 'null' ? 'null' : text;
  if (hasType(column, 'JSON') && isJSON(text)) return text.replace(/[\r\n]/g, '');
  return JSON.stringify((hasType(column, 'TIMESTAMP') && rfc3339(text)) || text);
}

function isJSON(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
