// Calls and states of an app's scripted actors.
import { keyOrNew } from './batch.js';
import { DeadlineExceeded, GranaryError } from './errors.js';
import { stringify, type Json, type JsonObject } from './json.js';
import type { CallOptions, WriteOptions } from './options.js';
import { joinPath, type Request, type Send, type Transport } from './transport.js';

/** How long a node waits for a deferred result. */
const nodeWaitMs = 10_000;
/** A script's integers are not limited to 64 bits, and its floats have a point or an exponent. */
const maxDigits = 1000;

/** What an actor waits for. `then` is the method that gets a result, and `failure` is that of the latest attempt. */
export interface Pending {
  timers: { name: string; due: Date; method: string; args: JsonObject }[];
  calls: { actor: string; method: string; then: string; time: Date }[];
  /** Those of ctx.send. */
  events: { event: string; then?: string; time: Date; failure?: string }[];
  /** Those of ctx.http. */
  requests: { endpoint: string; id: string; then?: string; time: Date; deadline: Date; failure?: string }[];
  /** The number of callers that wait for a deferred result. */
  waiters: number;
}

/** One scripted actor. Get one from `App.actor`. */
export class Actor {
  readonly #transport: Transport;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, path: string) {
    this.#transport = transport;
    this.#path = path;
  }

  /**
   * Runs a method once, and returns its result, also if that is deferred. A rejection throws `FailedPrecondition` with
   * the reason "REJECTED", and a failure of the script `Internal` with "SCRIPT_FAILED". Their message is the script's.
   */
  async call(method: string, args: object = {}, options: WriteOptions = {}): Promise<Json> {
    const { timeoutMs = this.#transport.timeoutMs, signal } = options;
    const idempotencyKey = keyOrNew(options);
    const request = { path: this.#path + joinPath(method), body: stringify(args), idempotencyKey, maxDigits };
    const call = this.#transport.start({ timeoutMs, signal });
    try {
      return await call.retry((send) => awaitResult(send, request), { waitMs: nodeWaitMs });
    } catch (error) {
      if (error instanceof GranaryError) error.idempotencyKey = idempotencyKey;
      throw error;
    }
  }

  /** Returns the state with the declared defaults, now or `at` a past journal time. */
  async state(options: CallOptions & { at?: Date } = {}): Promise<JsonObject> {
    const path = options.at ? `${this.#path}?at=${encodeURIComponent(options.at.toISOString())}` : this.#path;
    return (await this.#transport.start(options).send<{ state: JsonObject }>({ path, maxDigits })).state;
  }

  /** Returns the timers, and the calls, events and HTTP requests that have no result yet. */
  async pending(options: CallOptions = {}): Promise<Pending> {
    const response = await this.#transport.start(options).send<Partial<Pending>>({ path: this.#path, maxDigits });
    const { timers = [], calls = [], events = [], requests = [], waiters = 0 } = response;
    for (const timer of timers) timer.due = new Date(timer.due);
    for (const item of [...calls, ...events, ...requests]) item.time = new Date(item.time);
    for (const request of requests) request.deadline = new Date(request.deadline);
    return { timers, calls, events, requests, waiters };
  }
}

/** Repeats a call each time that the node's wait ends. The call's own deadline is a `ConnectionError` here. */
async function awaitResult(send: Send, request: Request): Promise<Json> {
  for (;;) {
    try {
      return (await send<{ result: Json }>(request)).result;
    } catch (error) {
      if (!(error instanceof DeadlineExceeded)) throw error;
    }
  }
}
