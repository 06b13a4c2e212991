// The tables of the cluster, and which of them are worth showing.
import { call } from '../../lib/api';
import { sentence, words } from '../../lib/format';
import type { Column } from './result';

export interface Listed {
  name: string;
  type: string;
  /** A kind, stream or topic, or "entity:APP/ENTITY" and the like. */
  source?: string;
  description?: string;
  columns?: Column[];
}

export interface Table extends Listed {
  group: string;
  /** The table belongs to a helper kind, or to a kind without grains. */
  hidden: boolean;
}

/** Always quotes, because a name may be a keyword. */
export const identifier = (name = '') => `"${name.replaceAll('"', '""')}"`;

/** Returns the quoted column of the event time. It gets a suffix if a field of an app has its name. */
export const eventTimeOf = ({ columns }: Listed) =>
  identifier(columns?.find(({ name = '' }) => /^event_time(_\d+)?$/.test(name))?.name);

const order = ['STATE', 'EVENT', 'STREAM', 'TOPIC', 'SYSTEM'].map((type) => `TABLE_TYPE_${type}`);
const appOf = (table: Listed) => table.source?.match(/^\w+:([^/]+)/)?.[1];
const kindOf = (table: Listed) => (order.indexOf(table.type) < 2 && !appOf(table) ? table.source : undefined);

/** Returns the kinds that are helpers or have no grains. A kind that cannot be listed quickly counts as used. */
async function unusedKinds(tables: Listed[], signal: AbortSignal): Promise<Set<string>> {
  const kinds = [...new Set(tables.flatMap((table) => kindOf(table) ?? []))];
  const isEmpty = (kind: string) =>
    call<{ grains?: unknown[] }>('GrainService/List', { kind, pageSize: 1 }, signal, 10).then(
      ({ grains }) => !grains?.length,
      () => false,
    );
  const unused = await Promise.all(kinds.map((kind) => kind.startsWith('granary.') || isEmpty(kind)));
  return new Set(kinds.filter((_, i) => unused[i]));
}

/** Returns the tables that the caller may read, those of apps first. */
export async function listTables(signal: AbortSignal): Promise<Table[]> {
  const [{ tables = [] }, { streams = [] }] = await Promise.all([
    call<{ tables?: Listed[] }>('sql.v1.SQLService/ListTables', {}, signal),
    call<{ streams?: { name: string; kinds?: string[] }[] }>('StreamService/List', {}, signal),
  ]);
  const unused = await unusedKinds(tables, signal);
  const kindsOf = (table: Listed) =>
    table.type === 'TABLE_TYPE_STREAM'
      ? streams.find(({ name }) => name === table.source)?.kinds
      : [kindOf(table) ?? ''];
  const rank = (table: Listed) => (appOf(table) ? -1 : order.indexOf(table.type));
  return tables
    .toSorted((a, b) => rank(a) - rank(b))
    .map((table) => ({
      ...table,
      group: appOf(table) ? `App ${appOf(table)}` : `${sentence(words(table.type, 'TABLE_TYPE_'))} tables`,
      hidden: kindsOf(table)?.every((kind) => unused.has(kind)) ?? false,
    }));
}
