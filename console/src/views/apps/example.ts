// Example requests for an app's plain JSON routes.
import type { Field, Spec } from '../../lib/apps';

export interface Example {
  title: string;
  /** The route below /apps/APP/. */
  path: string;
  body: object;
}

type Container = Record<string, unknown>;

function valueOf({ name, type, element, members }: Field, now: string): unknown {
  if (type === 'TYPE_LIST') return [members ? objectOf(members, now) : valueOf({ name, type: element! }, now)];
  if (type === 'TYPE_STRING') return name === 'currency' ? 'EUR' : `${name}-1`;
  return { TYPE_BOOL: false, TYPE_TIME: now }[type] ?? 100;
}

/** Splits a path at the dots that no backslash escapes. */
const stepsOf = (path: string) => path.match(/(?:\\.|[^.\\])+/g)!.map((step) => step.replace(/\\(.)/g, '$1'));

function objectOf(fields: Field[], now: string) {
  const root: Container = Object.create(null);
  for (const field of fields.filter((f) => !f.value)) {
    const steps = field.from ? stepsOf(field.from[0]) : [field.name];
    let parent = root;
    for (const [i, step] of steps.slice(0, -1).entries()) {
      const child = parent[step];
      if (typeof child !== 'object') parent[step] = steps[i + 1] === '0' ? [] : Object.create(null);
      parent = parent[step] as Container;
    }
    parent[steps.at(-1)!] ??= valueOf(field, now);
  }
  return root;
}

/** Returns one for each event that clients send and for each method of an actor. Decided events come first. */
export function examplesOf({ events = [], decide = [], rank = [], actors = [] }: Spec, now: string): Example[] {
  const has = (all: { name: string }[], event: string) => all.some(({ name }) => name === event);
  const sent = events
    .filter((e) => !e.implicit && !e.shownBy && !e.parent)
    .sort((a, b) => Number(has(decide, b.name)) - Number(has(decide, a.name)))
    .map(({ name, fields = [] }) => ({
      title: name,
      path: `${has(rank, name) ? 'rank' : 'events'}/${name}`,
      body: objectOf(fields, now),
    }));
  const calls = actors.flatMap(({ name: actor, methods = [] }) =>
    methods.map(({ name, required = [] }) => ({
      title: `${actor}.${name}`,
      path: `actors/${actor}/${actor}-1/${name}`,
      body: Object.fromEntries(required.map((parameter) => [parameter, 1])),
    })),
  );
  return [...sent, ...calls];
}
