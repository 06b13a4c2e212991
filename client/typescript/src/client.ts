import { App } from './app.js';
import { keyOrNew } from './batch.js';
import { consume, consumeBatches, type Batch, type ConsumeOptions, type Message } from './consumer.js';
import { credentialsFromEnv, type Credentials } from './credentials.js';
import { ask, publish, publishMessages, type Event, type Result, type TopicMessage } from './events.js';
import { stringifyProto, type JsonObject } from './json.js';
import type { CallOptions, WriteOptions } from './options.js';
import { defaultTimeoutMs, query, type SqlParameters, type Table } from './sql.js';
import { policy, Transport } from './transport.js';

export interface ClientOptions {
  /** The nodes, as "HOST:PORT,...". The default is GRANARY_TARGET, or else 127.0.0.1:7080. */
  targets?: string | readonly string[];
  /** The default is `credentialsFromEnv()`. */
  credentials?: Credentials;
  /** For each request of a call that has no timeout of its own. The default is 30,000. */
  timeoutMs?: number;
  /** The default is 5. */
  maxAttempts?: number;
}

/** `at` reads the data as of a past journal time. */
type PastOptions = CallOptions & { at?: Date };

/**
 * A client of a cluster. Create one and share it; it connects at the first call.
 *
 * Messages of kinds are in the protobuf JSON mapping, so replies have 64-bit integers as text.
 */
export class Client {
  readonly #transport: Transport;

  constructor(options: ClientOptions = {}) {
    if (typeof options !== 'object') throw new TypeError("pass options, such as { targets: '127.0.0.1:7080' }");
    const { targets = process.env.GRANARY_TARGET || '127.0.0.1:7080', credentials = credentialsFromEnv() } = options;
    const { timeoutMs = 30_000, maxAttempts = policy.maxAttempts } = options;
    const list = typeof targets === 'string' ? targets.split(',') : targets;
    this.#transport = new Transport(list, credentials, timeoutMs, maxAttempts);
  }

  /** Closes the idle connections. They do not keep the process alive. */
  close(): void {
    this.#transport.close();
  }

  /** Returns a handle for an app, without calling the cluster. */
  app(name: string): App {
    return new App(this.#transport, name);
  }

  /** Stores and applies one event. */
  async publish(event: Event, options: WriteOptions = {}): Promise<Result> {
    return (await this.publishMany([event], options))[0]!;
  }

  /** Stores and applies any number of events. If some fail, the error's `failures` lists them. */
  async publishMany(events: Iterable<Event>, options: WriteOptions = {}): Promise<Result[]> {
    return publish(this.#transport.start(options), events, keyOrNew(options));
  }

  /** Publishes one event, and returns the handler's reply, if it gave one. */
  async ask(event: Event, options: WriteOptions = {}): Promise<JsonObject | undefined> {
    return ask(this.#transport.start(options), event, keyOrNew(options));
  }

  /** Returns the state of the grain "KIND/KEY". */
  async get(grain: string, options: PastOptions = {}): Promise<JsonObject> {
    return this.#read('Get', { grain }, options);
  }

  /** Runs a read-only handler of a grain, and returns its reply. */
  async query(grain: string, type: string, data?: object, options: PastOptions = {}): Promise<JsonObject> {
    return this.#read('Query', { grain, type, json: data }, options);
  }

  /** Runs a SELECT statement. Its default timeout is 10 minutes. */
  async sql(text: string, parameters: SqlParameters = [], options: PastOptions = {}): Promise<Table> {
    const { at, timeoutMs = defaultTimeoutMs, signal } = options;
    return query(this.#transport.start({ timeoutMs, signal }), text, parameters, at);
  }

  /** Stores any number of messages in a topic. */
  async publishMessages(topic: string, messages: Iterable<TopicMessage>, options: WriteOptions = {}): Promise<void> {
    return publishMessages(this.#transport.start(options), topic, messages, keyOrNew(options));
  }

  /**
   * Yields the messages of a subscription, at least once, and keeps their lease alive. A message that is not
   * acknowledged when the loop continues or ends is nacked.
   */
  consume(subscription: string, options: ConsumeOptions = {}): AsyncGenerator<Message, void> {
    return consume(this.#transport, subscription, options);
  }

  /** Like `consume`, but yields up to `maxMessages` at a time, which one call can acknowledge. */
  consumeBatches(subscription: string, options: ConsumeOptions = {}): AsyncGenerator<Batch, void> {
    return consumeBatches(this.#transport, subscription, options, Infinity);
  }

  async #read(method: string, fields: object, options: PastOptions): Promise<JsonObject> {
    const path = `/granary.v1.GrainService/${method}`;
    const body = stringifyProto({ ...fields, atTime: options.at, format: 'STATE_FORMAT_JSON' });
    return (await this.#transport.start(options).send<{ json?: JsonObject }>({ path, body })).json ?? {};
  }
}
