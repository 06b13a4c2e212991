// The scripts that belong to an app's file.
import type { Spec } from '../../lib/apps';
import type { File, Note, Scripts } from './subject';

export const scriptsOf = ({ actors }: Spec = {}): Scripts | undefined =>
  actors && Object.fromEntries(actors.map(({ file = '', script = '' }) => [file, script]));

/** Returns the paths that a file mentions: those of known scripts, and new ones that end in .star. */
export function scriptPaths({ source, scripts = {} }: File): string[] {
  const named = Array.from(source.matchAll(/\bfile: *["']?([^\s"',}]+\.star)\b/g), ([, path]) => path);
  return [...new Set([...Object.keys(scripts).filter((path) => source.includes(path)), ...named])];
}

/** Returns the errors in one script, at their lines in it. The node reports them as PATH:LINE: MESSAGE. */
export function errorsIn(path: string, errors: Note[] = []): Note[] {
  return errors.flatMap((error) => {
    const place = error.message.startsWith(path) && /^:(\d+): (.*)$/s.exec(error.message.slice(path.length));
    return place ? [{ line: Number(place[1]), message: place[2] }] : [];
  });
}
