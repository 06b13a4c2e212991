// The writes to a named list. Each names the state that its author has seen.
import { ApiError } from '../../lib/api';
import { callApps } from '../../lib/apps';
import { count } from '../../lib/format';
import { fieldsOf } from '../review/cases';
import { type FileRow, placeOf } from './list-file';
import { Conflict, conflictOf, getListRows, type ListRow } from './lists';

export interface RowChange {
  verb: 'Add' | 'Edit' | 'Remove' | 'Pin' | 'Unpin';
  key: string;
  /** The row that the user has seen, if the key had one. */
  seen?: ListRow;
  /** The names and values of the columns to set. The others keep their values. */
  typed?: [string, string][];
}

export interface ListState {
  size?: number;
  revision?: string;
}

export const removes = ({ verb }: RowChange) => verb === 'Remove' || verb === 'Unpin';

/** Returns the index of the row that the server has refused, and the reason. */
function faultOf(error: unknown) {
  const violation = error instanceof ApiError ? error.details.fieldViolations?.[0] : undefined;
  const index = violation?.field.match(/\[(\d+)\]$/)?.[1];
  return violation && index ? { index: Number(index), reason: violation.description } : undefined;
}

function describeRow(key: string, row?: ListRow) {
  if (!row) return `${key} now has no row`;
  const values = fieldsOf(row.json).map(([name, value]) => `${name} “${value}”`);
  return values.length ? `${key} now has ${values.join(', ')}` : `${key} now has a row`;
}

/** Throws a `Conflict` with the key's row, if that is not as it was seen. */
export async function changeRow(app: string, list: string, change: RowChange) {
  const { key, seen, typed = [] } = change;
  const edit = removes(change)
    ? { remove: [key] }
    : { add: [{ key, json: JSON.stringify(Object.fromEntries(typed)) }], merge: true };
  try {
    await callApps('EditList', { app, list, ...edit, seen: [{ key, json: seen?.json }] });
  } catch (error) {
    const [conflict, fault] = [conflictOf(error), faultOf(error)];
    if (!conflict) throw fault ? new Error(`The row is invalid: ${fault.reason}.`) : error;
    const { rows } = await getListRows({ app, list, find: conflict.key });
    const row = rows?.find((row) => row.key === conflict.key); // not a range around the key
    throw new Conflict(row, describeRow(conflict.key, row), conflict);
  }
}

/** The gateway limits the objects in a JSON request. */
const rowsPerRequest = 1000;

/** Sends rows without changing the list, and returns the token for `finishUpload`. */
export async function upload(
  app: string,
  list: string,
  rows: FileRow[],
  onprogress: (sent: number) => void,
  signal: AbortSignal,
) {
  let uploadToken: string | undefined;
  for (let start = 0; start < rows.length; start += rowsPerRequest) {
    onprogress(start);
    const page = rows.slice(start, start + rowsPerRequest).map(({ key, json }) => ({ key, json }));
    const message = { app, list, rows: page, more: true, uploadToken };
    try {
      uploadToken = (await callApps<{ uploadToken: string }>('ReplaceList', message, signal)).uploadToken;
    } catch (error) {
      const fault = faultOf(error);
      if (!fault) throw error;
      const index = start + fault.index;
      throw new Error(`${placeOf(index, rows[index].line)}: ${fault.reason}.`, { cause: error });
    }
  }
  return uploadToken;
}

/**
 * Replaces all rows with those of an upload, or with none, and returns their number.
 * Throws a `Conflict<ListState>` if the list is not as it was seen.
 */
export async function finishUpload(app: string, list: string, seen: ListState, uploadToken?: string) {
  try {
    const message = { app, list, uploadToken, seenRevision: seen.revision };
    return (await callApps<ListState>('ReplaceList', message)).size ?? 0;
  } catch (error) {
    const conflict = conflictOf(error);
    if (!conflict) throw error;
    const present = { size: Number(conflict.size), revision: conflict.revision };
    throw new Conflict(present, `The list has changed, and now has ${count(present.size, 'row')}`, conflict);
  }
}
