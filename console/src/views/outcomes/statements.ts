// The SQL behind Outcomes. Each statement groups one table with counts and sums, which the shard leaders compute.
import { fraudLabel, type Spec } from '../../lib/apps';
import { dateOf, type Dates, dayNumber } from '../apps/daily';
import { hasType } from '../sql/result';
import { eventTimeOf, identifier, type Listed } from '../sql/tables';
import { type Amount, amountOf } from './amount';

/** A set of decisions. "fraud" and the mature parts are subsets of "passed"; "avoided" is the other known fraud. */
export type Part = 'all' | 'stopped' | 'void' | 'passed' | 'fraud' | 'avoided' | 'mature' | 'mature_fraud';
export type Measure = `${Part}_${'count' | 'amount'}` | 'with_amount';

export const maxGroups = 50;
const maxDailyPoints = 31;

// These names belong to built-in columns, so a field or label with one of them gets a suffix.
const decisionColumns = /^(version|(shadow_)?(outcome|rule)|degraded|matched|failed|contributions|points)$/i;
const hiddenColumns = /^(approximate|incomplete|owner|position|json|shadow_matched|unavailable|listed|scores)$/i;

const literal = (text: string) => `'${text.replaceAll("'", "''")}'`;
const labelColumn = (name: string) => identifier(hiddenColumns.test(name) ? `_${name}_2` : `_${name}`);

/** Writes the statements about the decisions on one type of event, on consecutive dates. */
export class Statements {
  readonly amount?: Amount;
  readonly label?: NonNullable<Spec['labels']>[number];
  readonly bucket: 'day' | 'week';
  /** The columns that a breakdown can use. */
  readonly columns: string[];
  readonly wholeAmounts: boolean;
  readonly #time: string;
  readonly #from: string;
  readonly #amountColumn: string;
  readonly #conditions: Partial<Record<Part, string[]>>;

  constructor(spec: Spec, event: string, table: Listed, { from, to }: Dates) {
    const { columns = [] } = table;
    this.amount = amountOf(spec, event);
    this.label = spec.labels?.find((l) => l.event === event && l.name === fraudLabel(spec, event));
    this.bucket = dayNumber(to) - dayNumber(from) >= maxDailyPoints ? 'week' : 'day';
    this.columns = columns.filter((c) => !hasType(c, 'TIMESTAMP') && !hasType(c, 'JSON')).map((c) => c.name!);

    this.#time = eventTimeOf(table);
    const range = `${this.#time} >= '${from}' AND ${this.#time} < '${dateOf(dayNumber(to) + 1)}'`;
    this.#from = `FROM ${identifier(table.name)}\nWHERE ${range}`;

    const name = this.amount?.name ?? '';
    const amountColumn = decisionColumns.test(name) && this.columns.includes(`${name}_2`) ? `${name}_2` : name;
    this.#amountColumn = identifier(amountColumn);
    this.wholeAmounts = columns.some((c) => c.name === amountColumn && hasType(c, 'INTEGER'));
    this.#conditions = this.#defineParts();
  }

  /** Stopped and void events get labels only selectively, so a rate counts neither them nor their labels. */
  #defineParts(): Partial<Record<Part, string[]>> {
    const stopped = identifier(this.columns.findLast((name) => /^stopped(_\d+)?$/.test(name)));
    const unlabelled = { all: [], stopped: [`${stopped} = 1`], passed: [`${stopped} = 0`] };
    if (!this.label) return unlabelled;

    const { name, unless, otherwiseFalse } = this.label;
    const isFraud = `${labelColumn(name)} = 1`;
    const isMature = `${labelColumn(`${name}_mature`)} = 1`;
    const passed = unless ? [...unlabelled.passed, `${labelColumn(unless)} IS NOT 1`] : unlabelled.passed;
    return {
      ...unlabelled,
      passed,
      fraud: [...passed, isFraud],
      avoided: [`NOT (${passed.join(' AND ')})`, isFraud],
      ...(unless && { void: [...unlabelled.passed, `${labelColumn(unless)} = 1`] }),
      ...(otherwiseFalse && { mature: [...passed, isMature], mature_fraud: [...passed, isMature, isFraud] }),
    };
  }

  /** Omits the parts that the app does not define. */
  #aggregates(call: string, suffix: string, parts: Part[], more: string[] = []): string[] {
    return parts.flatMap((part) => {
      const conditions = this.#conditions[part]?.concat(more);
      if (!conditions) return [];
      const filter = conditions.length ? ` FILTER (WHERE ${conditions.join(' AND ')})` : '';
      return `${call}${filter} AS ${part}_${suffix}`;
    });
  }

  #counts(parts: Part[]): string[] {
    return this.#aggregates('count(*)', 'count', parts);
  }

  #sums(parts: Part[], more?: string[]): string[] {
    return this.amount ? this.#aggregates(`sum(${this.#amountColumn})`, 'amount', parts, more) : [];
  }

  #currency(): string | undefined {
    const field = this.amount?.currencyField;
    return field && `upper(coalesce(${identifier(field)}, ''))`;
  }

  #select(results: string[]): string {
    return `SELECT ${results.join(',\n  ')}\n${this.#from}`;
  }

  /** One row for each currency, the most frequent first. */
  money(): string {
    const currency = this.#currency();
    const select = this.#select([
      `${currency ?? literal(this.amount?.fixedCurrency ?? '')} AS currency`,
      ...this.#counts(['all']),
      `count(${this.#amountColumn}) AS with_amount`,
      ...this.#sums(['all', 'stopped', 'void', 'passed', 'fraud', 'mature', 'mature_fraud']),
    ]);
    return currency ? `${select}\nGROUP BY 1 ORDER BY all_count DESC, 1` : select;
  }

  /** One row for each day or week. */
  trend(): string {
    const counts = this.#counts(['all', 'passed', 'fraud', 'avoided', 'mature', 'mature_fraud']);
    const select = this.#select([`date_trunc('${this.bucket}', ${this.#time}) AS ${this.bucket}`, ...counts]);
    return `${select}\nGROUP BY 1 ORDER BY 1`;
  }

  /** One row for each value of a column. The counts cover all currencies, and the sums only one. */
  breakdown(column: string, currency: string, order: Measure): string {
    const inCurrency = this.#currency() ? [`${this.#currency()} = ${literal(currency)}`] : [];
    const counts = this.#counts(['all', 'stopped', 'passed', 'fraud', 'mature', 'mature_fraud']);
    const select = this.#select([identifier(column), ...counts, ...this.#sums(['passed', 'fraud'], inCurrency)]);
    const orders = [...new Set([order, 'all_count'])].map((measure) => `${measure} DESC`);
    return `${select}\nGROUP BY 1 ORDER BY ${orders.join(', ')}, 1`;
  }
}
