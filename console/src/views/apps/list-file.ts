// Reads the rows of a named list from a file. It guesses nothing: `granary app list --from` has the options for that.
import Papa from 'papaparse';
import type { ListSpec } from '../../lib/apps';
import { integer } from '../../lib/format';
import type { ListRow } from './lists';

export interface FileRow extends ListRow {
  /** The line on which it starts, counted from 1. */
  line: number;
}

/** Lines that the CLI interprets or refuses (dataset/key_line.go). As keys, they would match no event. */
const otherFormats = [
  /[",;|\t]| #| \/\//, // quotes, several values or a comment after a key
  /^(?:[#!].* |!(?:$|-)|#[^\p{L}\p{N}_]|\/\/(?:$| )|\[adblock.*\]$)/iu, // a comment line
  /^(?:(?:\d+\.){3}\d+|[\da-f:]*::[\da-f:]*)(?:[/%]\w+)?(?: |-(?:\d+\.){3}\d+$)/i, // a hosts file or a span
  /^(?:(?:address|server|local)=\/|local-(?:zone|data):)/, // dnsmasq or Unbound
  /^[\w*.-]+ +(?:\d+ +)?(?:IN +)?(?:CNAME |(?:A|AAAA) +(?:\d+\.\d+\.|\w*:))/, // a zone file
  /^[a-z\d_*@.+-]+\.[a-z][a-z\d-]+ +(?:[\d.]+$|\S+\.\w)/, // a domain with a count or another domain
];

/** The name of a column with a mask or an end, without which a range would cover only its first address. */
const restOfRange = /mask|prefix|cidr|bits|(?:\b|_)(?:len|length|to|end)(?:\b|_)/i;

export async function readListFile(file: Blob, { columns, cidr }: ListSpec): Promise<FileRow[]> {
  const text = await file.text();
  if (text.includes('\ufffd') || text.includes('\0'))
    throw new Error('The file is not text in UTF-8. In a spreadsheet, save it as “CSV UTF-8”.');
  const rows = columns ? readCSV(text, columns, cidr) : readKeys(text);
  if (!rows.length) throw new Error('The file has no rows.');
  return rows;
}

/** Names the row with an index, as in "Row 2 (line 3)". */
export const placeOf = (index: number, line: number) =>
  line === index + 1 ? `Line ${integer(line)}` : `Row ${integer(index + 1)} (line ${integer(line)})`;

/** Counts the rows that a list would store. The server may find more repeats among the spellings of a range. */
export function countKeys(rows: ListRow[], { cidr, ignoreCase }: ListSpec & { ignoreCase?: boolean }) {
  const keys = rows.map(({ key }) => (cidr || ignoreCase ? key.toLowerCase() : key).trim());
  return new Set(cidr ? keys.map((key) => key.replace(key.includes(':') ? /\/128$/ : /\/32$/, '')) : keys).size;
}

function readKeys(text: string): FileRow[] {
  return text.split(/\r\n?|\n/).flatMap((line, i) => {
    const key = line.trim();
    if (!key || /^#($|[ #])/.test(key)) return [];
    if (otherFormats.some((format) => format.test(key))) {
      throw new Error(`Line ${i + 1} is not a plain key. For other formats, run granary app list --from.`);
    }
    return { key, json: '{}', line: i + 1 };
  });
}

function readCSV(text: string, columns: NonNullable<ListSpec['columns']>, cidr?: boolean): FileRow[] {
  const separator = /[,;\t]/.exec(text)?.[0] ?? ',';
  const [first, ...records] = recordsOf(text, separator);
  const names = ['key', ...columns.map(({ name }) => name)];
  const localNumbers = separator === ',' ? [] : columns.filter(({ type }) => /INT|DOUBLE/.test(type));
  const declaredAs = (title: string) =>
    names.includes(title) ? title : (names.find((name) => name.toLowerCase() === title.toLowerCase()) ?? title);
  const header = first?.cells.map((title) => declaredAs(title.trim())) ?? [];
  const missing = names.find((name) => header.filter((other) => other === name).length !== 1);
  if (missing)
    throw new Error(
      `The header needs one column ${missing}. The first line must name the columns: ${names.join(',')}.`,
    );
  const rest = cidr && header.find((name) => !names.includes(name) && restOfRange.test(name));
  return records.map(({ cells, line }, i) => {
    if (cells.length !== header.length) throw new Error(`${placeOf(i, line)} does not have ${header.length} values.`);
    const { key, ...values } = Object.fromEntries(names.map((name) => [name, cells[header.indexOf(name)]]));
    if (rest && !key.includes('/')) {
      throw new Error(`${placeOf(i, line)}: write the key as in 203.0.113.0/24, or delete ${rest}.`);
    }
    for (const { name } of localNumbers) values[name] = withDecimalPoint(values[name], placeOf(i, line));
    return { key, json: JSON.stringify(values), line };
  });
}

/** Reads a number from a file with semicolons or tabs, where a comma may be the decimal separator. */
function withDecimalPoint(cell: string, place: string) {
  if (/^\s*-?[1-9]\d{0,2}[.,]\d{3}\s*$/.test(cell)) {
    throw new Error(`${place}: ${cell} may have decimals or a thousands separator. Save the file with commas.`);
  }
  return cell.replace(',', '.');
}

/** Returns the records of a CSV file that are not blank. */
function recordsOf(text: string, delimiter: string) {
  const { data, errors } = Papa.parse<string[]>(text.replace(/\r\n?/g, '\n'), { delimiter });
  let next = 1;
  const records = data.map((cells) => {
    const line = next;
    next += cells.join().split('\n').length;
    return { cells, line };
  });
  if (errors.length) {
    throw new Error(`Line ${records[errors[0].row ?? 0].line} is not valid CSV: ${errors[0].message}.`);
  }
  return records.filter(({ cells }) => cells.join('').trim());
}
