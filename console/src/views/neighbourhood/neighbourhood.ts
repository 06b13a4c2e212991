// Loads the neighbourhood of a case. What cannot be read is reported, and the rest is still drawn.
import { ApiError } from '../../lib/api';
import { getApp } from '../../lib/apps';
import { mapPooled } from '../../lib/pool';
import { appOf, type Case, type Entity, hasVerdict, listCases, type Page, toState } from '../review/cases';
import { entityOf, explore, type KnownEvent, maxSteps, type Node, type Surroundings } from './graph';
import { eventId, isCombination, readRecords } from './records';

const casesPerKey = 21;
const markedCases = 200;

export interface Subject {
  source: string;
  event: string;
  id: string;
  entities: Entity[];
}

export interface Neighbourhood {
  nodes: Node[];
  /** The other cases of each own key. */
  others: Map<string, { found: number; more: boolean }>;
  /** The reasons why keys or frauds may be missing. */
  gaps: string[];
}

const keyOf = ({ name, key }: Entity) => `${name}/${key}`;

function eventOf(c: Case): KnownEvent {
  const keys = c.entities?.map(keyOf) ?? [];
  const fraud = hasVerdict(c) ? c.state === toState('fraud') : undefined;
  return { id: eventId(keys[0], c.event, c.id), keys, fraud };
}

type Reader = Pick<Surroundings, 'read' | 'isDrawable'>;

/** The built-in accounts have only their own keys drawn. */
const accountReader: Reader = { read: async () => ({ events: [], owners: [] }), isDrawable: () => false };

async function appReader(app: string, signal: AbortSignal): Promise<Reader> {
  const { active, owners = [] } = await getApp(app, signal);
  const spec = active?.spec ?? {};
  function unread(error: unknown) {
    if (signal.aborted || !(error instanceof ApiError)) throw error;
    return { events: [], owners: [], gap: `The records could not be read (${error.message})` };
  }
  const ownsEvents = (key: string) => owners.some(({ entities }) => entities?.[0] === entityOf(key));
  return {
    read: (key) => readRecords(app, spec, key, signal).catch(unread),
    isDrawable: (key) => ownsEvents(key) || !isCombination(spec, key),
  };
}

function gapsOf(nodes: Node[]) {
  const gaps = [...new Set(nodes.flatMap(({ gap }) => gap ?? []))].map((gap) => {
    const keys = nodes.filter((node) => node.gap === gap).map(({ key }) => key);
    return `${gap}: ${keys.slice(0, 3).join(', ')}${keys.length > 3 ? ` and ${keys.length - 3} more` : ''}.`;
  });
  const isCut = nodes.some(({ step, omitted, collapsed }) => step < maxSteps && omitted && !collapsed);
  return isCut ? ['Some keys have more links than are drawn.', ...gaps] : gaps;
}

export async function loadNeighbourhood(
  subject: Subject,
  expanded: string[],
  signal: AbortSignal,
): Promise<Neighbourhood> {
  const { source, event, id, entities } = subject;
  const app = appOf(source);
  const gaps = new Set<string>();
  async function findCases(filter: object): Promise<Page | undefined> {
    try {
      return await listCases({ source, ...filter }, signal);
    } catch (error) {
      if (signal.aborted || !(error instanceof ApiError)) throw error;
      gaps.add(`The review queue could not be read (${error.message}).`);
      return undefined;
    }
  }

  const [reader, marked, pages] = await Promise.all([
    app ? appReader(app, signal) : accountReader,
    // The marks of an app without labels are only in the queue.
    app ? findCases({ state: toState('fraud'), pageSize: markedCases }) : undefined,
    mapPooled(entities, ({ name, key }) => findCases({ entity: name, key, pageSize: casesPerKey })),
  ]);
  if (marked?.nextPageToken) gaps.add('Only the latest cases of the review queue were checked for frauds.');

  const own = entities.map(keyOf);
  const others: Neighbourhood['others'] = new Map();
  for (const [i, page] of pages.entries()) {
    if (!page) continue;
    const found = page.cases?.filter((c) => c.event !== event || c.id !== id).length ?? 0;
    others.set(own[i], { found, more: !!page.nextPageToken });
  }
  const cases = [marked, ...pages].flatMap((page) => page?.cases ?? []).map(eventOf);
  const nodes = await explore({ own, expanded, cases, ...reader });
  return { nodes, others, gaps: [...gapsOf(nodes), ...gaps] };
}
