// The messages and calls of AppService that several views share.
import { actorKind, type ActorSpec, type ActorStatus, type EndpointSpec, type RequestStatus } from './actors';
import { call } from './api';
import type { Int64 } from './messages';
import { link } from './router';

export interface Field {
  name: string;
  type: string;
  /** The paths into the event's JSON, if the field is not read under its name. */
  from?: string[];
  required?: boolean;
  /** The expression of a computed field. */
  value?: string;
  /** The type of a list's elements, or the members of its objects. */
  element?: string;
  members?: Field[];
}

export interface Holdout {
  outcome: string;
  rule?: string;
  weight: number;
}

export interface Feature {
  name: string;
  aggregate: string;
  event: string;
  field?: Field;
  label?: string;
  unless?: string;
  amountOf?: string;
  windowMicros?: Int64;
  aheadMicros?: Int64;
  sessionMicros?: Int64;
  since?: string;
  where?: string;
  role?: string;
  by?: string;
  outcomes?: string[];
  rule?: string;
  q?: number;
  n?: number;
  member?: string;
  whole?: boolean;
  /** It says whether a catalogue has delisted the key. */
  delisting?: boolean;
  type: string;
}

export interface EntitySpec {
  name: string;
  key: Field[];
  roles?: { name: string; key: Field[] }[];
  features?: Feature[];
  generation?: number;
  /** The name in its grain keys, if it was renamed. */
  storedAs?: string;
}

export interface ListSpec {
  name: string;
  cidr?: boolean;
  columns?: Field[];
}

export interface RankSpec {
  name: string;
  each: string;
  sources?: { name: string; seeds?: string; current?: boolean; match?: string; ascending?: boolean }[];
  atMost?: { name: string; count: number }[];
  exclude?: string[];
  where?: string;
  variants: { name?: string; score: string }[];
  pin?: string;
  split?: string;
  revenue?: object;
  explore?: number;
  staleMicros: Int64;
  candidates: number;
}

export interface Spec {
  edition?: number;
  events?: {
    name: string;
    fields?: Field[];
    id?: string;
    time?: string;
    implicit?: boolean;
    shownBy?: string;
    parent?: string;
  }[];
  sources?: { name: string; verify?: string; routes?: { events?: string[] }[] }[];
  entities?: EntitySpec[];
  labels?: {
    name: string;
    event: string;
    fact?: boolean;
    unless?: string;
    otherwiseFalse?: boolean;
    afterMicros?: Int64;
    sources?: { event: string; amount?: string }[];
  }[];
  derived?: { name: string; expression: string }[];
  lists?: ListSpec[];
  actors?: ActorSpec[];
  endpoints?: EndpointSpec[];
  rank?: RankSpec[];
  models?: { file?: string; digest?: string }[];
  decide?: {
    name: string;
    otherwise?: string;
    amount?: string;
    rules?: { name: string; when: string; then?: string; points?: number }[];
  }[];
}

export interface AppVersion {
  number: number;
  applyTime: string;
  author?: string;
  authorName?: string;
  message?: string;
  /** Omitted for a caller that may only publish. */
  source?: string;
  spec?: Spec;
}

export interface App {
  name: string;
  /** Unset while the app is being deleted. */
  active?: AppVersion;
  pending?: AppVersion;
  backfill?: {
    features?: string[];
    models?: string[];
    events?: Int64;
    fraction?: number;
    startTime: string;
    blocked?: string;
    remedy?: string;
    awaitedLists?: string[];
  };
  history?: AppVersion[];
  /** For each type of event, the entities that may store it, in order. */
  owners?: { event: string; entities?: string[] }[];
  incomplete?: string[];
  /** The types of actors that have had failures. */
  actors?: ActorStatus[];
  /** Only the endpoints with requests that wait or have failed. */
  requests?: RequestStatus[];
  actorsIncomplete?: boolean;
  /** It is above the active version after a fix of only scripts during a backfill. */
  scriptsVersion?: number;
}

export const callApps = <T>(method: string, message: object, signal?: AbortSignal) =>
  call<T>(`app.v1.AppService/${method}`, message, signal);

export const getApp = async (app: string, signal: AbortSignal) =>
  (await callApps<{ app: App }>('GetApp', { app }, signal)).app;

/** Lists the deciding or ranking apps whose figures the caller may read. A publisher gets no outcome or variant. */
export async function readableApps(signal: AbortSignal) {
  const { apps = [] } = await callApps<{ apps?: App[] }>('ListApps', {}, signal);
  return apps.filter((app): app is App & { active: AppVersion } => {
    const { decide, rank } = app.active?.spec ?? {};
    return Boolean(decide?.[0].otherwise ?? rank?.[0].variants);
  });
}

/** Returns the label that a mark in the review queue would send. */
export function fraudLabel({ labels = [], decide = [] }: Spec, event: string) {
  const names = labels.filter((label) => label.event === event && !label.fact).map(({ name }) => name);
  return names.includes('fraud') || !decide.some(({ name }) => name === event) ? 'fraud' : names[0];
}

export const decisionLink = (app: string, event: string, id: string) => link('decision', { app, event, id });

export const entityKind = 'granary.entity';
/** Reports whether the grain keys of a kind start with an app, whose roles then apply. */
export const belongsToApps = (kind: string) => kind === entityKind || kind === actorKind;
export type StoredEntity = Pick<EntitySpec, 'name' | 'generation' | 'storedAs'>;
export const entityGrain = (app: string, { name, generation, storedAs = name }: StoredEntity, key: string) =>
  `${entityKind}/${app}/${storedAs}${generation ? `@${generation}` : ''}/${key}`;

/** Returns the entity that has a name in its grain keys. */
export const entityStoredAs = ({ entities = [] }: Spec, stored?: string) =>
  entities.find(({ name, storedAs = name }) => storedAs === stored);

/** Splits the key of an entity's grain, without its generation. */
export function splitEntity(grainKey: string) {
  const [app, entity, ...rest] = grainKey.split('/');
  return { app, entity: entity?.replace(/@\d+$/, ''), key: rest.join('/') };
}

/** Returns the keys of an entity, one for each role, whose fields an event has. */
export const keysIn = (entity: EntitySpec, fields: Field[] = []) =>
  (entity.roles ?? [entity])
    .map(({ key }) => key)
    .filter((key) => key.every((k) => fields.some((f) => f.name === k.name)));

/** Returns the events that can reach an entity. */
export const eventsOf = ({ events = [] }: Spec, entity: EntitySpec) =>
  events.filter((e) => !e.implicit && keysIn(entity, e.fields).length);

/** Returns the entities, roles and fields that the block and allow lists take. */
export function listNames(spec: Spec): string[] {
  const ranked = spec.entities?.filter((entity) => rankingsOf(spec, entity.name).length) ?? [];
  return [...new Set([...decidedNames(spec), ...ranked.map(({ name }) => name)])];
}

/** Returns the rankings whose items are the keys of an entity. */
export function rankingsOf({ rank = [], entities }: Spec, entity: string): RankSpec[] {
  const roles = entities?.find(({ name }) => name === entity)?.roles ?? [];
  return rank.filter(({ each }) => each === entity || roles.some(({ name }) => name === each));
}

/** Returns the entities, roles and fields of decided events whose keys can be listed. */
export function decidedNames(spec: Spec): string[] {
  const decided = spec.events?.filter((e) => spec.decide?.some((d) => d.name === e.name));
  const entities = spec.entities?.filter((entity) => eventsOf({ events: decided }, entity).length) ?? [];
  const fields = decided?.flatMap((e) => e.fields ?? []).filter((f) => !/DOUBLE|TIME|LIST/.test(f.type)) ?? [];
  return [...new Set([...entities, ...entities.flatMap((e) => e.roles ?? []), ...fields].map(({ name }) => name))];
}
