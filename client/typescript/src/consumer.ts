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
/** @internal */
export const whileClosing = { timeoutMs: 5000 };

export interface ConsumeOptions {
  /** How many messages are leased at a time. The default is 100. */
  maxMessages?: number;
  /** Ends the loop after this long without a message. */
  idleTimeoutMs?: number;
  /** Ends the loop without an error, after the current message. */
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

/** The messages of one pull. */
class Lease {
  #lost = false;
  /** The first Ack or Nack of each message, which the caller may not have awaited. */
  readonly #settled = new Map<PulledMessage, { method: string; held: Promise<boolean> }>();

  constructor(
    readonly transport: Transport,
    readonly subscription: string,
    readonly pulled: PullResponse,
  ) {}

  /** Yields the messages, and returns whether any may be left. */
  async *deliver(signal?: AbortSignal): AsyncGenerator<Message, boolean> {
    const ended = new AbortController();
    const returned = new Set<string>(); // in the ordered modes, a nack also takes back the later messages of its key
    let current: PulledMessage | undefined;
    this.#keepAlive(ended.signal).catch(ignore);
    try {
      for (const fields of this.pulled.messages ?? []) {
        if (this.#lost || signal?.aborted) return true;
        const key = stringify([fields.grain, fields.key]);
        if (returned.has(key)) continue;
        current = fields;
        yield this.#message(fields);
        current = undefined;
        const method = await this.#finish(fields, 'the consumer did not acknowledge the message', {});
        if (method === 'Nack' && fields.key && this.pulled.ordered) returned.add(key);
      }
      return this.#lost;
    } finally {
      ended.abort();
      // Counting the attempt lets a poison message reach the dead-letter topic.
      const reason = 'the consumer stopped while handling the message';
      if (current) await this.#finish(current, reason, whileClosing).catch(ignore);
    }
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
      ack: (options = {}) => this.#settle(fields, 'Ack', {}, options),
      nack: async (reason = '', { delayMs, deadLetter, ...options } = {}) => {
        const delay = delayMs === undefined ? undefined : formatDuration(delayMs);
        await this.#settle(fields, 'Nack', { reason, delay, deadLetter }, options);
      },
    };
  }

  /** Nacks a message that was not settled, and returns the method that settled it. */
  async #finish(message: PulledMessage, reason: string, options: CallOptions): Promise<string> {
    const settled = this.#settled.get(message);
    if (!settled) await this.#settle(message, 'Nack', { reason }, options);
    else await settled.held.catch(() => (this.#lost = true)); // the caller got the error; the message must return
    return settled?.method ?? 'Nack';
  }

  #settle(message: PulledMessage, method: string, fields: object, options: CallOptions): Promise<boolean> {
    const held = this.#call(method, { ackIds: [message.ackId ?? '0'], ...fields }, options);
    if (!this.#settled.has(message)) this.#settled.set(message, { method, held });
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
  const { maxMessages, idleTimeoutMs = Infinity, signal } = options;
  const consumer = { subscription, consumer: randomUUID() };
  const release = request('Release', consumer);
  let holding = false; // whether a lost response or an abandoned batch may have left messages leased
  let idleAt = performance.now() + idleTimeoutMs;

  async function pull(send: Send): Promise<PullResponse> {
    if (holding) await send(release);
    holding = true;
    const wait = formatDuration(Math.max(0, Math.min(pullWaitMs, idleAt - performance.now())));
    return send(request('Pull', { ...consumer, maxMessages, wait, json: true }));
  }

  try {
    while (!signal?.aborted) {
      const pulled = await transport.start({ signal }).retry(pull, { waitMs: pullWaitMs, hedge: false });
      if (pulled.messages?.length) {
        holding = yield* new Lease(transport, subscription, pulled).deliver(signal);
        idleAt = performance.now() + idleTimeoutMs;
        continue;
      }
      holding = false;
      if (performance.now() >= idleAt) return;
    }
  } catch (error) {
    if (!signal?.aborted) throw error;
  } finally {
    await transport.start(whileClosing).send(release, { hedge: false }).catch(ignore); // otherwise the leases expire
  }
}
