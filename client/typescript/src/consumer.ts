// Consuming a subscription.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Decision } from './app.js';
import { decidedType, readDecision } from './decided.js';
import { FailedPrecondition } from './errors.js';
import { formatDuration, parse, parseDuration, stringify, stringifyProto, type Json } from './json.js';
import type { CallOptions } from './options.js';
import type { Request, Send, Transport } from './transport.js';

const pullWaitMs = 5000;
/** The server's backoff after a nack doubles up to this many seconds. */
const longestBackoff = 300;
/** @internal */
export const whileClosing = { timeoutMs: 5000 };

export interface ConsumeOptions {
  /** How many messages are leased at a time. The default is 100. */
  maxMessages?: number;
  /** Ends the loop after this long without a message. */
  idleTimeoutMs?: number;
  /** Ends the loop without an error, after the current message or batch. */
  signal?: AbortSignal;
}

export interface NackOptions extends CallOptions {
  /** Replaces the subscription's backoff. */
  delayMs?: number;
  /** Makes this the final attempt. */
  deadLetter?: boolean;
}

/** A delivered message. Await `ack` or `nack` before taking the next one. */
export interface Message {
  /** The same in every delivery. */
  id: string;
  key: string;
  /** The payload. For a message that a grain published, it is JSON. */
  data: Uint8Array;
  headers: Record<string, string>;
  type: string;
  grain: string;
  time: Date;
  attempt: number;
  tombstone: boolean;
  /** Returns the payload as UTF-8 text. */
  text(): string;
  /** Parses the payload. */
  json(): Json;
  /** Returns the decision in a message of app.decisions, as `decide` did. Its features need --features. */
  decision(): Decision;
  /** Acknowledges durably. False means that the lease was lost, so the message is delivered again. */
  ack(options?: CallOptions): Promise<boolean>;
  /** Reports a failed attempt. */
  nack(reason?: string, options?: NackOptions): Promise<void>;
}

/** The messages of one pull. Await `ack` before taking the next batch. Iteration omits what a nack has returned. */
export interface Batch extends Iterable<Message> {
  /** All messages of the batch. There is at least one. */
  messages: readonly Message[];
  /**
   * Acknowledges some messages durably in one call, by default all that no nack has returned. False means that the
   * lease was lost, so they are delivered again.
   */
  ack(messages?: Iterable<Message>, options?: CallOptions): Promise<boolean>;
}

type PulledMessage = Partial<Pick<Message, 'key' | 'headers' | 'type' | 'grain' | 'attempt' | 'tombstone'>> & {
  id: string;
  time: string;
  ackId?: string;
  data?: string;
  json?: Json;
};

interface PullResponse {
  messages?: PulledMessage[];
  lease: string;
  leaseDuration: string;
  ordered?: boolean;
}

function request(method: string, fields: object): Request {
  return { path: `/granary.messaging.v1.SubscriptionService/${method}`, body: stringifyProto(fields) };
}

function ignore(): void {}

const keyOf = (message: PulledMessage) => stringify([message.grain, message.key]);
const ackIdOf = (message: PulledMessage) => BigInt(message.ackId ?? 0);

/** The messages of one pull. */
class Lease {
  /** Whether the lease is left to expire. A release would count no attempt. */
  expiring = false;
  #lost = false;
  readonly #ended = new AbortController();
  /** The first Ack or Nack of each message, which the caller may not have awaited. */
  readonly #settled = new Map<PulledMessage, { method: string; held: Promise<boolean> }>();
  readonly #firstNacked = new Map<string, bigint>();

  constructor(
    readonly transport: Transport,
    readonly subscription: string,
    readonly pulled: PullResponse,
  ) {}

  /** Yields batches of up to `size` messages, and returns whether any may be left. */
  async *deliver(size: number, signal?: AbortSignal): AsyncGenerator<Batch, boolean> {
    const all = this.pulled.messages ?? [];
    let current: PulledMessage[] | undefined;
    this.#keepAlive(this.#ended.signal).catch(ignore);
    try {
      for (let start = 0; start < all.length; start += size) {
        if (this.#lost || signal?.aborted) return true;
        const messages = all.slice(start, start + size).filter((fields) => !this.#wasTakenBack(fields));
        if (messages.length === 0) continue;
        current = messages;
        yield this.#batch(messages);
        current = undefined;
        await this.#finish(messages, 'the consumer did not acknowledge the message', {});
      }
      return this.#lost;
    } finally {
      this.#ended.abort();
      // Counting the attempt lets a poison message reach the dead-letter topic.
      const reason = 'the consumer stopped while handling the message';
      if (current) await this.#finish(current, reason, whileClosing).catch(ignore);
    }
  }

  /** In the ordered modes, a nack also takes back the later messages of its key. */
  #wasTakenBack(message: PulledMessage): boolean {
    return this.#firstNacked.size > 0 && ackIdOf(message) > (this.#firstNacked.get(keyOf(message)) ?? Infinity);
  }

  #batch(pulled: PulledMessage[]): Batch {
    const fieldsOf = new Map(pulled.map((fields) => [this.#message(fields), fields]));
    const isHeld = (fields: PulledMessage) =>
      this.#settled.get(fields)?.method !== 'Nack' && !this.#wasTakenBack(fields);
    function* held() {
      for (const [message, fields] of fieldsOf) if (isHeld(fields)) yield message;
    }
    function find(message: Message): PulledMessage {
      const fields = fieldsOf.get(message);
      if (!fields) throw new TypeError('a message belongs to another batch; acknowledge it with that one');
      return fields;
    }
    return {
      messages: [...fieldsOf.keys()],
      [Symbol.iterator]: held,
      ack: async (messages = held(), options = {}) => this.#settle(Array.from(messages, find), 'Ack', {}, options),
    };
  }

  #message(fields: PulledMessage): Message {
    const { id, key = '', headers = {}, type = '', grain = '', attempt = 1, tombstone = false, json } = fields;
    const text = typeof json === 'string' && !type ? json : json === undefined ? undefined : stringify(json);
    const data = text === undefined ? Buffer.from(fields.data ?? '', 'base64') : Buffer.from(text);
    return {
      ...{ id, key, data, headers, type, grain, time: new Date(fields.time), attempt, tombstone },
      text: () => data.toString(),
      json: () => parse(data.toString()),
      decision: () => {
        if (type !== decidedType)
          throw new TypeError(`the message ${id} is not a decision; subscribe to app.decisions`);
        return readDecision(parse(data.toString()));
      },
      ack: (options = {}) => this.#settle([fields], 'Ack', {}, options),
      nack: async (reason = '', { delayMs, deadLetter, ...options } = {}) => {
        const delay = delayMs === undefined ? undefined : formatDuration(delayMs);
        await this.#settle([fields], 'Nack', { reason, delay, deadLetter }, options);
      },
    };
  }

  /** Returns the unsettled messages. Several expire after a nack's backoff, so that the server finds a poison one. */
  async #finish(messages: PulledMessage[], reason: string, options: CallOptions): Promise<void> {
    for (const message of messages) {
      // The caller got the error; the message must return.
      await this.#settled.get(message)?.held.catch(() => (this.#lost = true));
    }
    const unsettled = messages.filter((message) => !this.#settled.has(message) && !this.#wasTakenBack(message));
    if (unsettled.length <= 1) {
      await this.#settle(unsettled, 'Nack', { reason }, options);
      return;
    }
    this.#ended.abort();
    const failures = Math.max(...unsettled.map(({ attempt = 1 }) => attempt));
    const leaseDuration = `${Math.min(2 ** (failures - 1), longestBackoff)}s`;
    this.expiring = await this.#call('Extend', { leaseDuration }, options);
  }

  #settle(messages: PulledMessage[], method: string, fields: object, options: CallOptions): Promise<boolean> {
    if (messages.length === 0) return Promise.resolve(true);
    const held = this.#call(method, { ackIds: messages.map(({ ackId = '0' }) => ackId), ...fields }, options);
    for (const message of messages) {
      if (this.#settled.has(message)) continue;
      this.#settled.set(message, { method, held });
      const takesBack = method === 'Nack' && this.pulled.ordered && message.key && !this.#wasTakenBack(message);
      if (takesBack) this.#firstNacked.set(keyOf(message), ackIdOf(message));
    }
    return held;
  }

  async #keepAlive(signal: AbortSignal): Promise<void> {
    const timeoutMs = parseDuration(this.pulled.leaseDuration);
    while (!this.#lost) {
      await sleep(timeoutMs / 3, undefined, { signal, ref: false });
      await this.#call('Extend', {}, { timeoutMs, signal }).catch(ignore); // a lasting failure also fails the next ack
    }
  }

  /** Returns false if the lease no longer holds the messages. */
  async #call(method: string, fields: object, options: CallOptions): Promise<boolean> {
    const lease = { subscription: this.subscription, lease: this.pulled.lease };
    try {
      await this.transport.start(options).send(request(method, { ...lease, ...fields }), { hedge: method !== 'Nack' });
      return true;
    } catch (error) {
      if (!(error instanceof FailedPrecondition && ['LEASE_EXPIRED', 'NOT_LEASED'].includes(error.reason))) throw error;
      this.#lost = true;
      return false;
    }
  }
}

/** @internal */
export async function* consume(transport: Transport, subscription: string, options: ConsumeOptions) {
  for await (const batch of consumeBatches(transport, subscription, options, 1)) yield batch.messages[0]!;
}

/** @internal */
export async function* consumeBatches(
  transport: Transport,
  subscription: string,
  options: ConsumeOptions,
  size: number,
) {
  const { maxMessages, idleTimeoutMs = Infinity, signal } = options;
  const consumer = { subscription, consumer: randomUUID() };
  const release = request('Release', consumer);
  let holding = false; // whether a lost response or an abandoned batch may have left messages leased
  let lease: Lease | undefined;
  let idleAt = performance.now() + idleTimeoutMs;

  async function pull(send: Send): Promise<PullResponse> {
    if (holding) await send(release);
    holding = true;
    lease = undefined;
    const wait = formatDuration(Math.max(0, Math.min(pullWaitMs, idleAt - performance.now())));
    return send(request('Pull', { ...consumer, maxMessages, wait, json: true }));
  }

  try {
    while (!signal?.aborted) {
      const pulled = await transport.start({ signal }).retry(pull, { waitMs: pullWaitMs, hedge: false });
      if (pulled.messages?.length) {
        lease = new Lease(transport, subscription, pulled);
        holding = yield* lease.deliver(size, signal);
        idleAt = performance.now() + idleTimeoutMs;
        continue;
      }
      holding = false;
      if (performance.now() >= idleAt) return;
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
  } finally {
    // If this fails, the leases expire.
    if (!lease?.expiring) await transport.start(whileClosing).send(release, { hedge: false }).catch(ignore);
  }
}
