// The scripts that belong to an app's file.
import type { Spec } from '../../lib/apps';
import type { File, Note, Scripts } from './subject';

export const scriptsOf = ({ actors }: Spec = {}): Scripts | undefined =>
  actors &&
  Object.fromEntries(
    actors.flatMap(({ file = '', script = '', shared = [] }) => [
      [file, script],
      ...shared.map(({ path, text = '' }) => [path, text]),
    ]),
  );

/**
 * Returns the paths that a file mentions, which are those of known scripts and new ones that end in .star, and then the
 * paths that their texts load.
 */
export function scriptPaths({ source, scripts = {} }: File, textOf: (path: string) => string | undefined): string[] {
  const named = Array.from(source.matchAll(/\bfile: *["']?([^\s"',}]+\.star)\b/g), ([, path]) => path);
  const paths = new Set([...Object.keys(scripts).filter((path) => source.includes(path)), ...named]);
  for (const path of paths) {
    for (const [, loaded] of (textOf(path) ?? '').matchAll(/^load\(\s*["']([^"'\n]+\.star)["']/gm)) {
      paths.add(relativeTo(path, loaded));
    }
  }
  return [...paths];
}

/** Returns the shortest path of a file that a script loads. */
function relativeTo(script: string, loaded: string): string {
  const parts: string[] = [];
  for (const part of [...script.split('/').slice(0, -1), ...loaded.split('/')]) {
    if (part === '..' && parts.length && parts.at(-1) !== '..') parts.pop();
    else if (part && part !== '.') parts.push(part);
  }
  return parts.join('/');
}

/** Returns the errors in one script, at their lines in it. The node reports them as PATH:LINE: MESSAGE. */
export function errorsIn(path: string, errors: Note[] = []): Note[] {
  return errors.flatMap((error) => {
    const place = error.message.startsWith(path) && /^:(\d+): (.*)$/s.exec(error.message.slice(path.length));
    return place ? [{ line: Number(place[1]), message: place[2] }] : [];
  });
}

/** Reports whether the node refuses a file because it lacks the text of a script. */
export const isUnsentScript = ({ message }: Note) => message.includes(': it was not sent');
