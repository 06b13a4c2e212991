// Reads the rows of a named list from a file. It guesses nothing: `granary app list --from` has the options for that.
import Papa from 'papaparse';
import type { ListSpec } from '../../lib/apps';
import type { ListRow } from './lists';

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

export async function readListFile(file: Blob, { columns, cidr }: ListSpec): Promise<ListRow[]> {
  const text = await file.text();
  if (text.includes('\ufffd') || text.includes('\0')) throw new Error('The file is not text in UTF-8.');
  const rows = columns
    ? readCSV(
        text,
        columns.map(({ name }) => name),
        cidr,
      )
    : readKeys(text);
  if (!rows.length) throw new Error('The file has no rows.');
  return rows;
}

function readKeys(text: string): ListRow[] {
  return text.split(/\r\n?|\n/).flatMap((line, i) => {
    const key = line.trim();
    if (!key || /^#($|[ #])/.test(key)) return [];
    if (otherFormats.some((format) => format.test(key))) {
      throw new Error(`Line ${i + 1} is not a plain key. For other formats, run granary app list --from.`);
    }
    return { key, json: '{}' };
  });
}

function readCSV(text: string, columns: string[], cidr?: boolean): ListRow[] {
  const { data, errors } = Papa.parse<string[]>(text, { delimiter: ',', skipEmptyLines: 'greedy' });
  if (errors.length) throw new Error(`The file is not valid CSV: ${errors[0].message}.`);
  const header = data.shift()?.map((name) => name.trim()) ?? [];
  const names = ['key', ...columns];
  const missing = names.find((name) => header.filter((other) => other === name).length !== 1);
  if (missing) throw new Error(`The header needs one column ${missing}, as in ${names.join(',')}.`);
  const rest = cidr && header.find((name) => !names.includes(name) && restOfRange.test(name));
  return data.map((cells, i) => {
    if (cells.length !== header.length) throw new Error(`Row ${i + 1} does not have ${header.length} values.`);
    const { key, ...values } = Object.fromEntries(names.map((name) => [name, cells[header.indexOf(name)]]));
    if (rest && !key.includes('/')) throw new Error(`Write row ${i + 1} as in 203.0.113.0/24, or delete ${rest}.`);
    return { key, json: JSON.stringify(values) };
  });
}
