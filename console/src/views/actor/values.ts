// Reads and writes an actor's JSON without turning its numbers into doubles.
import type { Json } from '../../lib/messages';

const nameOrScalar = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|-?\d[\d.eE+-]*/g;

/** Parses JSON, but gives each string and number as its source text. */
export const parseVerbatim = (text: string): Json =>
  JSON.parse(text.replace(nameOrScalar, (token, _, colon) => (colon ? token : JSON.stringify(token))));

function isJson(text: string) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns a call's arguments. A value that is not JSON is a trimmed string, and an empty one is left out. `further` has more of
 * them as an object.
 */
export function argumentsOf(values: [name: string, text: string][], further: string): string {
  const members = values
    .filter(([, text]) => text)
    .map(([name, text]) => `${JSON.stringify(name)}: ${isJson(text) ? text.trim() : JSON.stringify(text.trim())}`);
  const object = further.trim() || '{}';
  if (!object.startsWith('{') || !isJson(object)) throw new Error('The further arguments must be a JSON object.');
  return `{${[...members, object.slice(1, -1).trim()].filter(Boolean).join(', ')}}`;
}
