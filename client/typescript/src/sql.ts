// SQL parameters and results.
import { Unavailable } from './errors.js';
import { parseInteger, stringify, stringifyProto } from './json.js';
import { fromStatus, type Status } from './status.js';
import type { Call } from './transport.js';

/** @internal */
export const defaultTimeoutMs = 600_000;
const service = '/granary.sql.v1.SQLService';

/** An integer is a bigint if a number cannot hold it exactly. A Date has milliseconds; CAST to TEXT for more. */
export type SqlValue = null | boolean | number | bigint | string | Date | Uint8Array;
/** An array binds to ?, and an object to :NAME. An object among the values is sent as JSON text. */
export type SqlParameters = readonly (SqlValue | object)[] | Record<string, SqlValue | object>;

export interface Column {
  name: string;
  /** A name such as "INTEGER" or "TIMESTAMP", or '' for an expression. */
  type: string;
}

/** The complete result of a query. */
export class Table {
  constructor(
    readonly columns: Column[],
    readonly rows: SqlValue[][],
    /** Notes that name the columns with estimates. */
    readonly warnings: string[] = [],
  ) {}

  /** Returns each row as an object by column name. */
  toObjects(): Record<string, SqlValue>[] {
    const names = this.columns.map((column) => column.name);
    if (new Set(names).size < names.length) {
      throw new TypeError(`the column names ${names.join(', ')} repeat; rename them with AS`);
    }
    return this.rows.map((row) => Object.fromEntries(names.map((name, i) => [name, row[i] ?? null])));
  }
}

interface Value {
  integer?: string;
  real?: number | string;
  text?: string;
  blob?: string;
}

interface QueryResponse {
  warnings?: string[];
  columns?: Partial<Column>[];
  rows?: { values: Value[] }[];
}

/** @internal */
export async function query(call: Call, sql: string, parameters: SqlParameters, at?: Date): Promise<Table> {
  if (typeof parameters !== 'object') throw new TypeError('the parameters must be an array or an object');
  const bound = Object.entries(parameters).map(([name, value]) => ({
    name: Array.isArray(parameters) ? '' : name,
    value: encode(value),
  }));
  const fields = { sql, parameters: bound, at };
  const stream = { path: `${service}/StreamQuery`, body: stringifyProto(fields), parse: parseEvents };
  return call.send(stream, { hedge: false });
}

/** Reads server-sent events one by one, because a whole result may be longer than the longest string. */
function parseEvents(body: Buffer): Table {
  const table = new Table([], []);
  for (let start = 0, end; (end = body.indexOf('\n\n', start)) >= 0; start = end + 2) {
    const [, event, data = '{}'] = /^(?:event: (\w+)\n)?data: (.*)$/s.exec(body.toString('utf8', start, end)) ?? [];
    if (event === 'end') return table;
    if (event === 'error') throw fromStatus(JSON.parse(data) as Status);
    extend(table, JSON.parse(data) as QueryResponse);
  }
  throw new Unavailable('the result of the query ended early', 'UNEXPECTED_RESPONSE');
}

function extend(table: Table, { columns = [], rows = [], warnings = [] }: QueryResponse): void {
  table.warnings.push(...warnings);
  warnings.forEach(warnOnce);
  for (const { name = '', type = '' } of columns) table.columns.push({ name, type: type.replace('COLUMN_TYPE_', '') });
  for (const { values } of rows) table.rows.push(values.map((value, i) => decode(table.columns[i]?.type, value)));
}

const maxRemembered = 1000;
const warned = new Set<string>();

/** Keeps a repeated query from flooding the log. */
function warnOnce(warning: string): void {
  if (warned.has(warning)) return;
  if (warned.size === maxRemembered) warned.clear();
  warned.add(warning);
  process.emitWarning(warning, 'GranarySqlWarning');
}

function encode(value: SqlValue | object): object | null {
  if (value === null) return null;
  if (value instanceof Uint8Array) return { blob: value };
  if (typeof value === 'string' || value instanceof Date) return { text: value };
  if (typeof value === 'object') return { text: stringify(value) };
  if (typeof value === 'number' && !Number.isSafeInteger(value)) return { real: String(value) };
  const integer = BigInt(value);
  return { [BigInt.asIntN(64, integer) === integer ? 'integer' : 'text']: String(integer) };
}

/** A UNION may put any value in a column. */
function decode(type: string | undefined, { integer, real, text, blob }: Value): SqlValue {
  if (integer) return type === 'BOOLEAN' && /^[01]$/.test(integer) ? integer === '1' : parseInteger(integer);
  if (real !== undefined) return Number(real);
  if (blob !== undefined) return Buffer.from(blob, 'base64');
  if (text === undefined) return null;
  if (type === 'UNSIGNED' && /^\d+$/.test(text)) return parseInteger(text);
  const isTime = type === 'TIMESTAMP' && /^\d{4}-\d\d-\d\d \d\d:\d\d:[\d.]+$/.test(text);
  return isTime ? new Date(`${text.replace(' ', 'T')}Z`) : text;
}
