// Events, decisions, rankings and features of an app.
import { Actor } from './actor.js';
import { join, keyOrNew, split, write } from './batch.js';
import { AlreadyExists, FailedPrecondition, GranaryError } from './errors.js';
import { stringify, type Json, type JsonObject } from './json.js';
import type { CallOptions, WriteOptions } from './options.js';
import { joinPath, type Transport } from './transport.js';

/** A read may return 64,000 values, and an entity has up to 256 features. */
const maxKeys = 250;

type Id = string | number | bigint;
type KeyPart = Id | boolean;
/** The key of an entity. A composite key is an array. */
export type Key = KeyPart | readonly KeyPart[];
/** A row of a named list: a key, or a key with the values of columns. */
export type ListRow = KeyPart | { key: KeyPart; [column: string]: unknown };

export interface Features {
  /** Values by name. A time is RFC 3339 text. */
  features: JsonObject;
  /** The names of the values that are estimates. */
  approximate: string[];
  /** The names of the values that are cut, or whose window needs events that are no longer available. */
  incomplete: string[];
  /** If there are any, the names of the truncated texts and overflowed numbers. A rule that uses one fails. */
  cut?: string[];
  /** The app's version. */
  version: number;
}

/** An outcome with its reasons. */
export interface Decision extends Features {
  id: string;
  outcome: string;
  /** The rule that decided: '' if none matched, and "block_list" or "allow_list" for a list. */
  rule: string;
  scores: Record<string, number | null>;
  /** How far the main inputs moved each model's score. */
  contributions: { model: string; feature: string; value: Json; effect: number }[];
  /** The decision if the shadow rules were live, and the scores of the shadow models. */
  shadow: { outcome: string; rule: string; matched: string[]; scores: Decision['scores']; points?: number } | null;
  /** True if the things in `unavailable` could not be read in time. */
  degraded: boolean;
  unavailable: string[];
  matched: string[];
  failed: string[];
  listed?: string;
  /** True if the outcome keeps the event from taking place, so that no label is expected. Otherwise absent. */
  stopped?: boolean;
  /** The stop that a model would have made, and how many such events this one stands for. Act on `outcome`. */
  holdout?: { outcome: string; rule: string; weight: number };
  /** The sum over the rules with points that matched. Absent if the event has no such rules. */
  points?: number;
  /** The keys that were looked up in lists, if any. `entry` is the key of the row that matched. */
  lookups?: { list: string; key: string; entry: string | null; values: JsonObject }[];
  /** True if consumed without --features, and in a retry whose features have expired or cannot be read. Else absent. */
  featuresUnavailable?: boolean;
}

/** One position of a list. Only an explanation has its features and labels. */
export interface RankedItem extends Partial<Omit<Features, 'version'>> {
  key: string;
  /** Null if the expression failed. */
  score: number | null;
  source: string;
  /** True if the item has its position because it had few impressions. Otherwise absent. */
  explored?: boolean;
  /** True if the item has its position because the ranking's `pin` lists it. Otherwise absent. */
  pinned?: boolean;
  labels?: Explanation['labels'];
}

/** A list of items, best first. `label` and `explain` take its id. */
export interface Ranking {
  id: string;
  variant: string;
  items: RankedItem[];
  version: number;
  /** True if the things in `unavailable` could not be read in time, so that items may be missing. */
  degraded: boolean;
  unavailable: string[];
  /** Has "where" or "score" if that expression failed for a candidate. */
  failed: string[];
  /** True if the items are ranked by source.score, because a model is untrained or unavailable. */
  fallback: boolean;
  /** The number of positions on earlier pages. Absent on the first. */
  offset?: number;
  /** The `pageToken` of the next page. Absent on the last. */
  nextPageToken?: string;
  /** Members of the request that had no effect, if any. */
  ignored?: string[];
  /** In a preview, the items of `why` that the list lacks. */
  missing?: {
    key: string;
    reasons: string[];
    score?: number;
    /** The parts of the file that remove it, with values such as "item.price 900 > 100". */
    causes?: { reason: string; clause: string; detail: string }[];
  }[];
}

export interface RankOptions extends WriteOptions {
  /** Your own candidates. */
  items?: readonly Id[];
  /** The most items to return. */
  limit?: number;
  /** The `nextPageToken` of the previous page. */
  pageToken?: string | undefined;
}

/** A past event with its decision or list, and its labels. */
export interface Explanation {
  id: string;
  event: string;
  data: JsonObject;
  time: Date;
  arriveTime: Date;
  owner: string;
  decision: Decision | null;
  /** Absent unless the event was ranked. */
  ranking?: Ranking;
  rules: { name: string; when: string; then: string; shadow: boolean; points?: number }[];
  labels: Record<string, { value: boolean; time: Date }>;
  /** The changes of its labels, oldest first, with what each has added to the label's total. Absent without any. */
  timeline?: { time: Date; label: string; value: boolean; amount?: number }[];
  repeats: number;
  /** Absent unless the event is retracted. */
  retractTime?: Date;
}

export interface SendOptions extends WriteOptions {
  /** Waits until every entity has the events. */
  waitAll?: boolean;
  /** Keeps their decisions out of the stream. */
  history?: boolean;
  /** Returns their decisions. */
  decisions?: boolean;
}

export interface SendResult {
  accepted: number;
  /** Includes the events that an earlier attempt of the same call stored. */
  duplicates: number;
  /** One for each event, if they were requested. */
  decisions: (Decision | null)[];
  /** What the app has ignored in the events, such as a label's time under another name. */
  warnings?: string[];
}

/** Options of a retraction. */
export interface RetractOptions extends CallOptions {
  /** Chooses among several owners that have an event with an id, such as `card/ada`. */
  owner?: string;
  /** Confirms that the actors that have had the events are corrected. Without it, such events are refused. */
  actorsCorrected?: boolean;
}

/** The ids of a retraction, as text. Each is in one of the lists. */
export interface RetractResult {
  retracted: string[];
  /** Includes those that an earlier attempt of the same call retracted. */
  alreadyRetracted: string[];
  /** No stored event has these ids. One that arrives later counts. */
  unknown: string[];
  /** The number of keys that could not be recomputed, whose affected features are now incomplete. */
  incompleteKeys: number;
  /** The actors, if any, that have had the events, as ACTOR/KEY. A retraction does not change their states. */
  actors?: string[];
  /** There are more such actors. */
  moreActors?: boolean;
}

export interface ReadOptions extends CallOptions {
  /** A past time. */
  at?: Date;
  /** The features to read. The default is all. */
  names?: readonly string[];
}

type SendResponse = Omit<SendResult, 'decisions'> & { decisions?: (Decision | null)[]; conflicts?: number[] };

/** An app of the cluster. Get one from `Client.app`. */
export class App {
  readonly name: string;
  readonly #transport: Transport;

  /** @internal */
  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
  }

  /** Returns a handle for one actor of a type that the app declares, without calling the cluster. */
  actor(name: string, key: Id): Actor {
    if (key === '') throw new TypeError("an actor's key must not be empty");
    return new Actor(this.#transport, this.#path('actors', name, keyText(key)));
  }

  /** Stores one event, and returns the decision on it. */
  async decide(event: string, data: object, options: WriteOptions & { waitAll?: boolean } = {}): Promise<Decision> {
    const [decision] = (await this.send(event, [data], { ...options, decisions: true })).decisions;
    if (decision) return decision;
    const message = `the event was stored without a decision; add "${event}" under decide in the app, or use send`;
    throw new FailedPrecondition(message, 'NOT_DECIDED');
  }

  /**
   * Stores one event, or any number of them in batches. If an id was used before with another body, the other events
   * are stored, and `AlreadyExists` lists the failures.
   */
  async send(event: string, data: object | Iterable<object>, options: SendOptions = {}): Promise<SendResult> {
    if (typeof data !== 'object' || Symbol.asyncIterator in data || data instanceof Promise) {
      throw new TypeError('the data must be an object, or an array or synchronous iterable of them');
    }
    const call = this.#transport.start(options);
    const key = keyOrNew(options);
    const items = Array.from(Symbol.iterator in data && !(data instanceof Map) ? data : [data], (row) =>
      stringify(row),
    );
    const { waitAll, history, decisions } = options;
    const query = [waitAll && 'wait=all', history && 'history=true', !decisions && 'decisions=none'].filter(Boolean);
    const path = `${this.#path('events', event)}?${query.join('&')}`;
    const result: SendResult = { accepted: 0, duplicates: 0, decisions: [] };
    await write(items, key, async (batch, outcomes) => {
      const request = { path, body: join(items, batch), idempotencyKey: `${key}-${batch[0]}` };
      const response = await call.send<SendResponse>(request);
      result.accepted += response.accepted;
      result.duplicates += response.duplicates;
      if (response.warnings) result.warnings = [...new Set([...(result.warnings ?? []), ...response.warnings])];
      for (const [n, i] of batch.entries()) {
        if (decisions) result.decisions.push(toDecision(response.decisions?.[n]));
        const message = `events[${i}] was not stored: its id was used before with another body`;
        outcomes.set(i, response.conflicts?.includes(n) ? new AlreadyExists(message, 'ID_CONFLICT') : null);
      }
    });
    return result;
  }

  /** Stores one event, and returns its list. A retry gets the same list. */
  async rank(event: string, data: object, options: RankOptions = {}): Promise<Ranking> {
    const body = rankBody(data, options);
    const request = { path: this.#path('rank', event), body, idempotencyKey: keyOrNew(options) };
    try {
      return toRanking(await this.#transport.start(options).send<Ranking>(request));
    } catch (error) {
      if (error instanceof GranaryError) error.idempotencyKey = request.idempotencyKey;
      throw error;
    }
  }

  /** Returns the list that `rank` would, and stores nothing. `why` names items whose absence is explained. */
  async previewRank(
    event: string,
    data: object,
    options: Omit<RankOptions, 'idempotencyKey'> & { why?: readonly Id[]; variant?: string } = {},
  ): Promise<Ranking> {
    const query = (options.why ?? []).map((key) => `why=${encodeURIComponent(keyText(key))}`);
    if (options.variant !== undefined) query.push(`variant=${encodeURIComponent(options.variant)}`);
    const request = { path: `${this.#path('preview', event)}?${query.join('&')}`, body: rankBody(data, options) };
    const response = await this.#transport.start(options).send<Partial<Ranking>>(request);
    if (response.items) return toRanking(response);
    throw new FailedPrecondition(`"${event}" got no list; add it under rank, or give its items`, 'NOT_RANKED');
  }

  /**
   * Reports the truth about the event with this id, or about an `item` of its list. `value` defaults to true, and the
   * latest one wins. With `waitAll`, the call returns once all features have counted the label.
   */
  async label(
    name: string,
    id: Id,
    options: CallOptions & { value?: boolean; item?: Id; at?: Date; waitAll?: boolean } = {},
  ) {
    const { value = true, item, at, ...rest } = options;
    await this.send(
      `${name}_label`,
      { id: keyText(id), value, at, item: item === undefined ? item : keyText(item) },
      rest,
    );
  }

  /** Takes stored events out of all features and training, for good. The call can be repeated. */
  async retract(event: string, ids: Id | readonly Id[], options: RetractOptions = {}): Promise<RetractResult> {
    const call = this.#transport.start(options);
    const items = [ids].flat().map((id) => stringify(keyText(id)));
    const path = this.#path('retract', event);
    const owner = options.owner === undefined ? '' : `,"owner":${stringify(options.owner)}`;
    const corrected = options.actorsCorrected ? ',"actorsCorrected":true' : '';
    const result: RetractResult = { retracted: [], alreadyRetracted: [], unknown: [], incompleteKeys: 0 };
    for (const batch of split(items)) {
      const body = `{"ids":${join(items, batch)}${owner}${corrected}}`;
      const response = await call.send<RetractResult>({ path, body }, { hedge: false });
      result.retracted.push(...response.retracted);
      result.alreadyRetracted.push(...response.alreadyRetracted);
      result.unknown.push(...response.unknown);
      result.incompleteKeys += response.incompleteKeys;
      if (response.actors) result.actors = [...new Set([...(result.actors ?? []), ...response.actors])];
      if (response.moreActors) result.moreActors = true;
    }
    return result;
  }

  /** Reads the features of a key. */
  async features(entity: string, key: Key, options: ReadOptions = {}): Promise<Features> {
    return (await this.featuresMany(entity, [key], options))[0]!;
  }

  /** Reads the features of any number of keys, in their order. */
  async featuresMany(entity: string, keys: readonly Key[], options: ReadOptions = {}): Promise<Features[]> {
    const call = this.#transport.start(options);
    const texts = keys.map(keyText);
    const path = this.#path('entities', entity);
    const rows: Features[] = [];
    for (let i = 0; i < texts.length; i += maxKeys) {
      const body = stringify({ keys: texts.slice(i, i + maxKeys), at: options.at, features: options.names });
      const { entities, version } = await call.send<{ entities: Features[]; version: number }>({ path, body });
      for (const { features, approximate = [], incomplete = [], cut } of entities) {
        rows.push({ features, approximate, incomplete, ...(cut && { cut }), version });
      }
    }
    return rows;
  }

  /** Returns a past event with its decision or list, and its labels. */
  async explain(event: string, id: Id, options: CallOptions = {}): Promise<Explanation> {
    const path = this.#path('events', event, keyText(id));
    const response = await this.#transport.start(options).send<Explanation & Partial<Decision & Ranking>>({ path });
    const { event: name, data, time, arriveTime, owner, rules, labels, repeats, retractTime, ...rest } = response;
    const { timeline, ...decision } = rest;
    for (const change of timeline ?? []) change.time = new Date(change.time);
    for (const labelled of [response, ...(response.items ?? [])]) {
      for (const label of Object.values(labelled.labels ?? {})) label.time = new Date(label.time);
    }
    const retraction = retractTime && { retractTime: new Date(retractTime) };
    const times = { time: new Date(time), arriveTime: new Date(arriveTime), ...retraction };
    const result = { decision: toDecision(decision), ...(decision.items && { ranking: toRanking(decision) }) };
    const news = { labels, ...(timeline && { timeline }) };
    return { id: decision.id, event: name, data, ...times, owner, ...result, rules, ...news, repeats };
  }

  /** Replaces a named list atomically, and returns its size. */
  async replaceList(name: string, rows: readonly ListRow[], options: CallOptions = {}): Promise<number> {
    const call = this.#transport.start(options);
    const items = rows.map((row) => stringify(listRow(row)));
    const path = this.#path('lists', name, 'replace');
    const batches = [...split(items, Infinity)];
    for (let token = ''; ;) {
      const batch = join(items, batches.shift() ?? []);
      const body = `{"rows":${batch},"more":${batches.length > 0},"uploadToken":${stringify(token)}}`;
      const { size, uploadToken } = await call.send<{ size: number; uploadToken: string }>(
        { path, body },
        { hedge: false },
      );
      if (!batches.length) return size;
      token = uploadToken;
    }
  }

  /**
   * Adds and removes up to 1,000 rows of a named list atomically, and returns how many changed. With `merge`, an added
   * row keeps the stored values of the columns that it lacks.
   */
  async editList(
    name: string,
    {
      add = [],
      remove = [],
      merge,
      ...options
    }: CallOptions & { add?: readonly ListRow[]; remove?: readonly KeyPart[]; merge?: boolean },
  ): Promise<number> {
    const path = this.#path('lists', name, 'edit');
    const body = stringify({ add: add.map(listRow), remove: remove.map(keyText), merge });
    const call = this.#transport.start(options);
    return (await call.send<{ changed: number }>({ path, body }, { hedge: false })).changed;
  }

  /** Yields the rows of a named list, or the one that a rule finds for a key. The timeout applies to each page. */
  async *listRows(name: string, options: CallOptions & { find?: KeyPart } = {}): AsyncGenerator<JsonObject> {
    const query = new URLSearchParams('find' in options ? { find: keyText(options.find!) } : {});
    for (;;) {
      const path = `${this.#path('lists', name, 'rows')}?${query.toString()}`;
      const page = await this.#transport.start(options).send<{ rows: JsonObject[]; nextPageToken?: string }>({ path });
      yield* page.rows;
      if (!page.nextPageToken) return;
      query.set('page_token', page.nextPageToken);
    }
  }

  #path(...parts: string[]): string {
    return `/apps${joinPath(this.name, ...parts)}`;
  }
}

function rankBody(data: object, { items, limit, pageToken }: RankOptions): string {
  const fields = data instanceof Map ? Object.fromEntries(data as Map<string, unknown>) : data;
  if (typeof fields !== 'object' || Symbol.iterator in fields || fields instanceof Promise) {
    throw new TypeError('the data must be one object; give candidates in the option items');
  }
  const page = { ...(limit !== undefined && { limit }), ...(pageToken !== undefined && { pageToken }) };
  return stringify({ ...fields, ...(items && { items: items.map(keyText) }), ...page });
}

function listRow(row: ListRow): ListRow {
  return typeof row === 'object' ? { ...row, key: keyText(row.key) } : keyText(row);
}

function keyText(key: Key): string {
  if (Array.isArray(key)) {
    const parts = key.map(keyText);
    return parts.length === 1 ? parts[0]! : parts.map((part) => part.replace(/[%/]/g, encodeURIComponent)).join('/');
  }
  // The text of anything else would silently name another key.
  if (['string', 'bigint', 'boolean'].includes(typeof key) || Number.isSafeInteger(key)) return String(key);
  throw new TypeError(`a key or id must be a string, boolean, bigint or safe integer; got ${String(key)}`);
}

/** Fills in the members that the node omits when they are empty. */
function toDecision(fields?: Partial<Decision> | null): Decision | null {
  if (!fields?.outcome) return null;
  const { approximate = [], incomplete = [], degraded = false, unavailable = [], matched = [], failed = [] } = fields;
  return { ...(fields as Decision), approximate, incomplete, degraded, unavailable, matched, failed };
}

function toRanking(fields: Partial<Ranking>): Ranking {
  const { degraded = false, unavailable = [], failed = [], fallback = false } = fields;
  return { ...(fields as Ranking), degraded, unavailable, failed, fallback };
}
