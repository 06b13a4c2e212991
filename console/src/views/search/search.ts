// Looks a text up as an id of each type of event, and as a key of each entity and actor, in every app. It also
// looks among the cases of the built-in accounts.
import { actorKind, actorLink } from '../../lib/actors';
import { ApiError, call, hasCode } from '../../lib/api';
import { type App, callApps, decisionLink, entityGrain, type EntitySpec, getApp, type Spec } from '../../lib/apps';
import type { Int64 } from '../../lib/messages';
import { mapPooled } from '../../lib/pool';
import { may } from '../../lib/roles';
import { link } from '../../lib/router';
import type { Explanation } from '../explain/explanation';
import { fillPage } from '../review/cases';

/** A lookup on an unavailable shard would otherwise hold up the others for half a minute. */
const lookupSeconds = 10;
/** It stands in for the name of an app, which has no spaces. */
const accounts = 'the built-in accounts';

export interface Match {
  app: string;
  /** The type of event, the entity or the actor. */
  name: string;
  /** The id or key. */
  text: string;
  what: 'decision' | 'list' | 'event' | 'entity' | 'actor' | 'cases';
  outcome?: string;
  time?: string;
  href: string;
}

export interface Results {
  matches: Match[];
  /** The apps that the user may read. */
  searched: string[];
  /** The user may read the built-in accounts, so their cases were searched too. */
  searchedAccounts: boolean;
  /** The apps to which the user may only send events. */
  denied: string[];
  /** The first error of each app in which a lookup failed. */
  failures: Map<string, unknown>;
}

interface Lookup {
  app: string;
  run: () => Promise<Match | Match[] | undefined>;
}

/** Reports whether an error says that there is no match, or that the text cannot be an id or key. */
const isMiss = (error: unknown) =>
  hasCode(error, 'not_found') ||
  (error instanceof ApiError && ['INVALID_ID', 'INVALID_GRAIN'].includes(error.details.reason ?? ''));

async function findEvent(app: string, event: string, id: string, signal: AbortSignal): Promise<Match> {
  const found = await call<Explanation>('app.v1.AppService/ExplainDecision', { app, event, id }, signal, lookupSeconds);
  const what = found.ranking ? 'list' : found.decision ? 'decision' : 'event';
  const href = decisionLink(app, event, id);
  return { app, name: event, text: id, what, outcome: found.decision?.outcome, time: found.time, href };
}

/** Returns the match if its grain has a record. */
async function findGrain(grain: string, match: Match, signal: AbortSignal): Promise<Match | undefined> {
  const message = { grain, format: 'STATE_FORMAT_PROTOBUF' };
  const { seq, time } = await call<{ seq?: Int64; time?: string }>('GrainService/Get', message, signal, lookupSeconds);
  return seq ? { ...match, time } : undefined;
}

function findKey(app: string, spec: EntitySpec, key: string, signal: AbortSignal) {
  const href = link('entity', { app, entity: spec.name, key });
  return findGrain(entityGrain(app, spec, key), { app, name: spec.name, text: key, what: 'entity', href }, signal);
}

function findActor(app: string, actor: string, key: string, signal: AbortSignal) {
  const href = actorLink({ app, actor, key });
  return findGrain(`${actorKind}/${app}/${actor}/${key}`, { app, name: actor, text: key, what: 'actor', href }, signal);
}

/** Returns the payments with an id, and one match for the cases of an account or merchant with that key. */
async function findCases(text: string, signal: AbortSignal): Promise<Match[]> {
  const filter = { source: 'account', key: text };
  const { cases } = await fillPage(filter, '', signal, () => {});
  const queue = (name?: string) => link('review', { ...filter, state: 'any', case: name });
  const matches = cases
    .filter((c) => c.id === text)
    .map(({ name, event, outcome, time }): Match => {
      return { app: accounts, name: event, text, what: 'decision', outcome, time, href: queue(name) };
    });
  const entity = cases.flatMap((c) => c.entities ?? []).find(({ key }) => key === text);
  return entity ? [...matches, { app: accounts, name: entity.name, text, what: 'cases', href: queue() }] : matches;
}

/** Every type of event is tried, because an earlier version may have decided on it. */
function lookupsIn(app: string, spec: Spec, text: string, signal: AbortSignal): Lookup[] {
  const { entities = [], actors = [], events = [] } = spec;
  const stored = events.filter((event) => !event.implicit && !event.shownBy);
  return [
    ...entities.map((entity) => ({ app, run: () => findKey(app, entity, text, signal) })),
    ...actors.map(({ name }) => ({ app, run: () => findActor(app, name, text, signal) })),
    ...stored.map(({ name }) => ({ app, run: () => findEvent(app, name, text, signal) })),
  ];
}

/** Searches for a text with and without the spaces around it. `report` gets the matches so far. */
export async function searchApps(query: string, signal: AbortSignal, report: (matches: Match[]) => void) {
  const searchedAccounts = may('read', 'account');
  const results: Results = { matches: [], searched: [], searchedAccounts, denied: [], failures: new Map() };
  const texts = [...new Set([query.trim(), query])].filter(Boolean);
  function failed(app: string, error: unknown) {
    signal.throwIfAborted();
    if (!isMiss(error) && !results.failures.has(app)) results.failures.set(app, error);
    return undefined;
  }

  const { apps = [] } = await callApps<{ apps?: App[] }>('ListApps', {}, signal);
  // The list does not tell a reader from a publisher. Asking anyway would put denials into the audit log.
  const statuses = await mapPooled(apps, ({ name }) => getApp(name, signal).catch((error) => failed(name, error)));
  const lookups: Lookup[] = [];
  for (const status of statuses) {
    if (!status?.active) continue;
    const { name, active } = status;
    if (active.source === undefined) {
      results.denied.push(name);
      continue;
    }
    results.searched.push(name);
    lookups.push(...texts.flatMap((text) => lookupsIn(name, active.spec ?? {}, text, signal)));
  }
  if (searchedAccounts) lookups.push(...texts.map((text) => ({ app: accounts, run: () => findCases(text, signal) })));

  const found: (Match | Match[] | undefined)[] = [];
  await mapPooled([...lookups.entries()], async ([i, { app, run }]) => {
    found[i] = await run().catch((error) => failed(app, error));
    results.matches = found.flatMap((matches) => matches ?? []);
    report(results.matches);
  });
  return results;
}
