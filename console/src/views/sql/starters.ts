// Statements to start from, for the tables that are in use.
import { eventTimeOf, identifier, type Table } from './tables';

export interface Starter {
  title: string;
  table: string;
  sql: string;
  chart?: boolean;
}

/** The names of a table and of its event time. */
type Names = { table: string; time: string };

interface Template {
  title: string;
  /** Matches "TYPE SOURCE", because a table can lose its usual name to another. */
  for: RegExp;
  sql: (names: Names) => string;
  chart?: boolean;
}

const tablesPerTemplate = 4;

// A range of event time spares the scan most of a long history. max() reads all of it, so it comes second.
const recent = ({ table, time }: Names) => `FROM ${table}
WHERE ${time} > datetime(coalesce( -- until now, or until the latest row if all are older
  (SELECT datetime('now') FROM ${table} WHERE ${time} > datetime('now', '-7 days') LIMIT 1),
  (SELECT max(${time}) FROM ${table})), '-7 days')`;
const latest = (names: Names) => `SELECT *\n${recent(names)}\nORDER BY ${names.time} DESC LIMIT 100`;
const top = (columns: string, by: string) => (names: Names) =>
  `SELECT ${columns}\nFROM ${names.table}\nORDER BY ${by} DESC LIMIT 100`;

const templates: Template[] = [
  {
    title: 'Decisions by outcome and rule, last 7 days of data',
    for: /^EVENT decisions:/,
    sql: (names) => `SELECT outcome, rule, count(*) AS decisions\n${recent(names)}\nGROUP BY 1, 2 ORDER BY 3 DESC`,
  },
  {
    title: 'Decisions per hour, last 7 days of data',
    for: /^EVENT decisions:/,
    sql: (names) =>
      `SELECT date_trunc('hour', ${names.time}) AS hour, count(*) AS decisions, count(rule) AS by_a_rule\n` +
      `${recent(names)}\nGROUP BY 1 ORDER BY 1`,
    chart: true,
  },
  // Without _incomplete, a feature whose history has expired would fail the statement.
  { title: 'Features of recently active keys', for: /^STATE entity:/, sql: top('*, _incomplete', '_time') },
  // Without _mistyped, so would a member whose value does not fit its column.
  { title: 'Recently active actors', for: /^STATE actor:/, sql: top('*, _mistyped', '_time') },
  { title: 'Latest events, last 7 days of data', for: /^EVENT app:(?!.*_label$)/, sql: latest },
  {
    title: 'Fraud decisions by outcome and rule, last 7 days of data',
    for: /^STREAM fraud\.decisions$/,
    sql: (names) =>
      `SELECT data ->> '$.decision.outcome' AS outcome, data ->> '$.decision.rule' AS rule, count(*) AS decisions\n` +
      `${recent(names)}\nGROUP BY 1, 2 ORDER BY 3 DESC`,
  },
  {
    title: 'Latest fraud alerts, last 7 days of data',
    for: /^STREAM fraud\.alerts$/,
    sql: (names) =>
      `SELECT event_time, key AS account, data ->> 'merchant' AS merchant,\n` +
      `  data ->> 'amount_cents' AS amount_cents, data ->> 'score' AS score\n` +
      `${recent(names)}\nORDER BY event_time DESC LIMIT 100`,
  },
  { title: 'Accounts that spend most', for: /^STATE account$/, sql: top('key, count, cents, fraud_count', 'cents') },
  { title: 'Merchants with most frauds', for: /^STATE merchant$/, sql: top('key, count, fraud_count', 'fraud_count') },
  {
    title: 'Most rated products',
    for: /^STATE product$/,
    sql: top('key, count, mean_centistars / 100.0 AS stars', 'count'),
  },
  { title: 'Recently active grains', for: /^STATE (?!account$|merchant$|product$)[^:]+$/, sql: top('*', '_time') },
  { title: 'Latest messages, last 7 days of data', for: /^TOPIC /, sql: latest },
  {
    title: 'Nodes and their shards',
    for: /^SYSTEM system_nodes$/,
    sql: top('id, name, status, shards_led, shards_held', 'shards_led'),
  },
];

export function starters(tables: Table[]): Starter[] {
  const subject = ({ type, source, name }: Table) => `${type.replace('TABLE_TYPE_', '')} ${source || name}`;
  return templates.flatMap(({ title, for: pattern, sql, chart }) =>
    tables
      .filter((table) => !table.hidden && pattern.test(subject(table)))
      .slice(0, tablesPerTemplate)
      .map((table) => {
        const names = { table: identifier(table.name), time: eventTimeOf(table) };
        return { title, table: table.name, chart, sql: sql(names) };
      }),
  );
}
