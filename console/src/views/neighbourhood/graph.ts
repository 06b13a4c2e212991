// Chooses the keys around a case. Keys are written ENTITY/KEY. An event links its owner to each of its other keys.
import { mapPooled } from '../../lib/pool';

export const maxSteps = 2;
export const maxPerStep = 12;
/** The most keys of one entity that a key adds to the drawing. */
export const maxPerEntity = 5;
/** A key with more links to one entity is a hub, such as a merchant. Sharing it says little. */
export const hubLinks = 20;

export interface KnownEvent {
  /** The same for an event's case and its records. */
  id: string;
  /** The owner comes first. */
  keys: string[];
  /** Unset without a mark or label. */
  fraud?: boolean;
}

/** What the latest records of a key say. */
export interface Records {
  /** The events that it owns. */
  events: KnownEvent[];
  /** The owners of its other events, the latest first. */
  owners: string[];
  /** It has no records, for example because it was deleted. */
  empty?: boolean;
  /** Why it may have further links. */
  gap?: string;
}

export interface Node {
  key: string;
  /** The case's own keys are at step 0. */
  step: number;
  /** The drawn keys that it is linked to. */
  links: string[];
  /** The number of its known links that are not drawn. */
  omitted: number;
  /** The number of known frauds that it took part in. */
  frauds: number;
  gap?: string;
}

export const entityOf = (key: string) => key.slice(0, key.indexOf('/'));
export const splitKey = (key: string) => ({ name: entityOf(key), key: key.slice(key.indexOf('/') + 1) });

/** All that has been read so far. */
class Evidence {
  readonly records = new Map<string, Records>();

  constructor(
    private readonly cases: KnownEvent[],
    private readonly isDrawable: (key: string) => boolean,
  ) {}

  eventsOf(key: string) {
    const stored = [...this.records.values()].flatMap(({ events }) => events);
    return [...stored, ...this.cases].filter(({ keys }) => keys.includes(key));
  }

  /** The records of other keys still name a deleted owner. */
  isDeleted = (key: string) => this.records.get(key)?.empty && !this.eventsOf(key).length;

  linksOf(key: string) {
    const named = this.eventsOf(key).flatMap(({ keys }) => (keys[0] === key ? keys : keys[0]));
    const all = new Set([...(this.records.get(key)?.owners ?? []), ...named]);
    return [...all].filter((other) => other !== key && this.isDrawable(other) && !this.isDeleted(other));
  }

  /** A case overrides the records, which get a corrected mark a moment later. */
  fraudsOf(key: string) {
    const marked = this.eventsOf(key).filter(({ fraud }) => fraud !== undefined);
    const latest = new Map(marked.map(({ id, fraud }) => [id, fraud]));
    return [...latest.values()].filter(Boolean).length;
  }
}

/** Splits the links of a key by entity. */
function groupsOf(links: string[]) {
  const entities = [...new Set(links.map(entityOf))];
  return entities.map((entity) => links.filter((key) => entityOf(key) === entity));
}

const isHub = (group: string[]) => group.length > hubLinks;

/** Takes one key from each group in turn, known frauds first, so that no group crowds out another. */
function choose(groups: string[][], seen: Set<string>, evidence: Evidence) {
  const candidates = groups.map((group) => {
    const fresh = group.filter((key) => !seen.has(key));
    const frauds = fresh.filter((key) => evidence.fraudsOf(key));
    return [...new Set([...frauds, ...fresh])].slice(0, maxPerEntity);
  });
  const shortestFirst = candidates.toSorted((a, b) => a.length - b.length);
  const chosen = new Set<string>();
  for (let rank = 0; rank < maxPerEntity; rank++) {
    for (const group of shortestFirst) {
      if (rank < group.length && chosen.size < maxPerStep) chosen.add(group[rank]);
    }
  }
  // The keys of a group stay together, so that few lines cross.
  return [...new Set(candidates.flat())].filter((key) => chosen.has(key));
}

export interface Surroundings {
  /** The case's keys. */
  own: string[];
  cases: KnownEvent[];
  read: (key: string) => Promise<Records>;
  isDrawable: (key: string) => boolean;
}

/** Reads the own keys and up to maxPerStep for each step. A hub is only sampled, and only if it is an own key. */
export async function explore({ own, cases, read, isDrawable }: Surroundings): Promise<Node[]> {
  const evidence = new Evidence(cases, isDrawable);
  const readAll = (keys: string[]) => mapPooled(keys, async (key) => evidence.records.set(key, await read(key)));
  const groupsAround = (keys: string[]) => keys.flatMap((key) => groupsOf(evidence.linksOf(key)));

  await readAll(own);
  const near = groupsAround(own);
  const first = choose(near, new Set(own), evidence);
  await readAll(first);

  const close = new Set(near.filter((group) => !isHub(group)).flat());
  const far = groupsAround(first.filter((key) => close.has(key))).filter((group) => !isHub(group));
  const second = choose(far, new Set([...own, ...near.flat()]), evidence);
  await readAll(second);

  const steps = [own, ...[first, second].map((keys) => keys.filter((key) => !evidence.isDeleted(key)))];
  const drawn = new Set(steps.flat());
  return steps.flatMap((keys, step) =>
    keys.map((key) => {
      const all = evidence.linksOf(key);
      const links = all.filter((other) => drawn.has(other));
      const { gap } = evidence.records.get(key)!;
      return { key, step, links, omitted: all.length - links.length, frauds: evidence.fraudsOf(key), gap };
    }),
  );
}
