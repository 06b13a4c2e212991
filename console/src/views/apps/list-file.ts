// Reads the rows of a named list from a file. It guesses nothing: `granary app list --from` has the options for that.
import Papa from 'papaparse';
import type { ListSpec } from '../../lib/apps';
import type { ListRow } from './lists';

export async function readListFile(file: Blob, { columns }: ListSpec): Promise<ListRow[]> {
  const text = await file.text();
  if (text.includes('\ufffd') || text.includes('\0')) throw new Error('The file is not text in UTF-8.');
  const rows = columns
    ? readCSV(
        text,
        columns.map(({ name }) => name),
      )
    : readKeys(text);
  if (!rows.length) throw new Error('The file has no rows.');
  return rows;
}

function readKeys(text: string): ListRow[] {
  return text.split(/\r\n?|\n/).flatMap((line, i) => {
    const key = line.trim();
    if (!key || /^#($|[ #])/.test(key)) return [];
    if (/[",;|\t]| #/.test(key)) throw new Error(`Line ${i + 1} has quotes, several values or a comment.`);
    return { key, json: '{}' };
  });
}

function readCSV(text: string, columns: string[]): ListRow[] {
  const { data, errors } = Papa.parse<string[]>(text, { delimiter: ',', skipEmptyLines: 'greedy' });
  if (errors.length) throw new Error(`The file is not valid CSV: ${errors[0].message}.`);
  const header = data.shift()?.map((name) => name.trim()) ?? [];
  const names = ['key', ...columns];
  const missing = names.find((name) => header.filter((other) => other === name).length !== 1);
  if (missing) throw new Error(`The header needs one column ${missing}, as in ${names.join(',')}.`);
  return data.map((cells, i) => {
    if (cells.length !== header.length) throw new Error(`Row ${i + 1} does not have ${header.length} values.`);
    const { key, ...values } = Object.fromEntries(names.map((name) => [name, cells[header.indexOf(name)]]));
    return { key, json: JSON.stringify(values) };
  });
}
