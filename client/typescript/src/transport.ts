// Deadlines, retries and failover.
import { setTimeout as sleep } from 'node:timers/promises';
import { RetryBudget } from './budget.js';
import { loadTls, tokenSource, type Credentials } from './credentials.js';
import { DeadlineExceeded, GranaryError, ResourceExhausted, Unauthenticated, Unavailable } from './errors.js';
import { HedgeBudget, hedgeDelayMs } from './hedge.js';
import { parseObject } from './json.js';
import { ConnectionError, Node, type Limits } from './node.js';
import type { CallOptions } from './options.js';
import { fromResponse, isRetryable } from './status.js';

/** The policy of docs/retry.json. */
export const policy = { maxAttempts: 5, initialBackoffMs: 100, maxBackoffMs: 5000, backoffMultiplier: 3 };

/** How long a node that did not answer ranks after those that answered with an error. */
const quarantineMs = 5000;
/** The silence after which a connection may be lost. Until then, a second request to the same node only adds load. */
const longSilenceMs = 10_000;
/** The largest value of the header Connect-Timeout-Ms. */
const maxTimeoutMs = 1e10 - 1;

export interface Request {
  path: string;
  body?: string;
  idempotencyKey?: string;
  /** Reads a successful response that is not one JSON object. */
  parse?: (body: Buffer) => object;
  /** The length of the longest integer in the response. The default is that of 64 bits. */
  maxDigits?: number;
}

/** Puts a slash before each part, and escapes it so that it stays one segment. */
export function joinPath(...parts: string[]): string {
  return parts.map((part) => `/${encodeURIComponent(part).replaceAll('.', '%2E')}`).join('');
}

export type Send = <T>(request: Request) => Promise<T>;

interface RetryOptions {
  /** How much longer than usual a healthy node may take. */
  waitMs?: number;
  /** False if the request must not run on two nodes at once: it is costly, or a late copy would undo later calls. */
  hedge?: boolean;
}

/** An attempt to repeat. A hedge shares the count of failures. */
interface Work<T> {
  attempt: (send: Send) => Promise<T>;
  deadline: number;
  failures: number;
  /** It counts only if the first attempt times out, because the hedge's node may lack a token or a release. */
  hedgeError?: GranaryError;
}

/** The requests of one call, which share its deadline if it has one. */
export interface Call {
  /** Repeats an attempt under the retry policy. */
  retry<T>(attempt: (send: Send) => Promise<T>, options?: RetryOptions): Promise<T>;
  /** Sends a request under the retry policy. */
  send<T>(request: Request, options?: RetryOptions): Promise<T>;
}

/** Sends idempotent requests to one node until it fails, and then to the node whose failure is the oldest. */
export class Transport {
  readonly timeoutMs: number;
  readonly #nodes: Node[];
  readonly #token: () => string;
  readonly #maxAttempts: number;
  readonly #hedges = new HedgeBudget();
  readonly #retries = new RetryBudget();
  #answered = false;

  constructor(targets: readonly string[], credentials: Credentials, timeoutMs: number, maxAttempts: number) {
    this.#nodes = targets.map((target) => new Node(target.trim(), credentials));
    if (!targets.length) throw new TypeError('no target is given; pass HOST:PORT, such as 127.0.0.1:7080');
    this.#token = tokenSource(credentials);
    if (!loadTls(credentials) && this.#token() && !this.#nodes.every((node) => node.isLoopback())) {
      throw new Unauthenticated(
        "refusing to send the token without TLS to an address other than loopback; set the cluster's CA file",
        'TLS_REQUIRED',
      );
    }
    this.timeoutMs = checkTimeout(timeoutMs);
    this.#maxAttempts = maxAttempts;
  }

  start({ timeoutMs, signal }: CallOptions): Call {
    const callDeadline = timeoutMs === undefined ? undefined : performance.now() + checkTimeout(timeoutMs);
    const retry: Call['retry'] = (attempt, { waitMs = 0, hedge = true } = {}) => {
      const deadline = callDeadline ?? performance.now() + this.timeoutMs + waitMs;
      // A silent node gets only a part of a long timeout. That part doubles, so a slow call still completes.
      const partMs = Math.min(Math.max(1000, (deadline - performance.now()) / 3), longSilenceMs);
      const silenceMs = (this.#nodes.length > 1 ? partMs : longSilenceMs) + waitMs;
      this.#retries.countCall();
      return this.#retry({ attempt, deadline, failures: 0 }, this.#nodes, { deadline, silenceMs, signal }, hedge);
    };
    return { retry, send: (request, options) => retry((send) => send(request), options) };
  }

  /** Closes the idle connections. */
  close(): void {
    for (const node of this.#nodes) node.close();
  }

  async #retry<T>(work: Work<T>, nodes: Node[], limits: Limits, hedged: boolean): Promise<T> {
    const { deadline, signal } = limits;
    const untried = new Set(nodes);
    const unreachable = new Set<Node>();
    for (;;) {
      const node = bestOf(nodes);
      if (performance.now() >= deadline) {
        throw new DeadlineExceeded('the timeout passed before the call completed', 'DEADLINE_EXCEEDED');
      }
      let error: GranaryError;
      untried.delete(node);
      try {
        if (hedged) return await this.#race(work, node, limits);
        const silenceMs = untried.size ? limits.silenceMs : Math.max(limits.silenceMs, longSilenceMs);
        return await this.#attempt(work, node, { ...limits, silenceMs });
      } catch (cause) {
        if (cause instanceof ConnectionError) {
          if (cause.code === 'STALE') continue;
          node.rank = performance.now() + quarantineMs;
          error = this.#connectionError(node, cause, deadline);
          if (!isRetryable(error)) throw work.hedgeError ?? error;
          if (cause.code === 'ETIMEDOUT') limits = { ...limits, silenceMs: 2 * limits.silenceMs };
          // As in gRPC, passing over a node that is down is not an attempt.
          if (!unreachable.add(node).has(bestOf(nodes))) continue;
        } else if (cause instanceof GranaryError && isRetryable(cause)) {
          node.rank = performance.now();
          error = cause;
        } else throw cause;
      }
      const pause = backoff(++work.failures, error.retryAfterMs);
      if (work.failures >= this.#maxAttempts || performance.now() + pause >= deadline) throw error;
      if (error instanceof ResourceExhausted && !this.#retries.spend(performance.now())) throw error;
      await sleep(pause, undefined, { signal }).catch(() => signal?.throwIfAborted());
      unreachable.clear();
    }
  }

  async #attempt<T>(work: Work<T>, node: Node, limits: Limits): Promise<T> {
    const result = await work.attempt(this.#sender(node, limits, work.deadline));
    node.rank = 0;
    return result;
  }

  /** Makes an attempt that lasts until the deadline, because its node may only be slow, and hedges it. */
  async #race<T>(work: Work<T>, node: Node, limits: Limits): Promise<T> {
    limits.signal?.throwIfAborted();
    const ended = new AbortController();
    const { signal } = ended;
    const abort = () => ended.abort(limits.signal?.reason);
    limits.signal?.addEventListener('abort', abort);
    let timer: ReturnType<typeof setTimeout> | undefined;
    try {
      return await new Promise<T>((resolve, reject) => {
        const started = performance.now();
        const delayMs = hedgeDelayMs(limits.deadline - started);
        const check = () => {
          const now = performance.now();
          // A node that answers other calls is not paused.
          const silentMs = now - Math.max(started, node.answeredAt);
          const paused = silentMs >= delayMs && this.#nodes.length > 1 && this.#hedges.allows(now);
          if (paused || (now - started >= limits.silenceMs && this.#retries.spend(now))) {
            this.#hedge(work, node, { ...limits, signal }).then(resolve, reject);
          } else timer = setTimeout(check, silentMs < delayMs ? delayMs - silentMs : delayMs);
        };
        timer = setTimeout(check, delayMs);
        this.#attempt(work, node, { ...limits, silenceMs: Infinity, signal }).then(resolve, reject);
      });
    } finally {
      clearTimeout(timer);
      limits.signal?.removeEventListener('abort', abort);
      ended.abort('the race has ended');
    }
  }

  /** Gets a result from the other nodes. If they fail, it never settles, and the first attempt decides. */
  async #hedge<T>(work: Work<T>, silent: Node, limits: Limits): Promise<T> {
    const others = this.#nodes.filter((node) => node !== silent);
    if (!others.length) {
      // A new connection may reach the node, or another one behind a load balancer.
      silent.close();
      others.push(silent);
    }
    try {
      // The first attempt reports the deadline, so that its node gets the blame.
      const result = await this.#retry(work, others, { ...limits, deadline: limits.deadline + 1000 }, false);
      silent.rank = performance.now() + quarantineMs;
      return result;
    } catch (error) {
      if (error instanceof GranaryError && !isRetryable(error) && error.reason !== 'TLS_HANDSHAKE_FAILED') {
        work.hedgeError = error;
      }
      return new Promise(() => {});
    }
  }

  #sender(node: Node, limits: Limits, deadline: number): Send {
    return async <T>(request: Request) => {
      const token = this.#token();
      const leftMs = Math.ceil(deadline - performance.now());
      const headers = {
        'connect-timeout-ms': Math.min(Math.max(leftMs, 1), maxTimeoutMs),
        'content-type': 'application/json',
        'user-agent': 'granary-typescript',
        ...(token && { authorization: `Bearer ${token}` }),
        ...(request.idempotencyKey && { 'idempotency-key': request.idempotencyKey }),
      };
      const { status, retryAfter, body } = await node.request(request.path, request.body, headers, limits);
      this.#answered = true;
      // The node's copy of the deadline may fire first.
      if (status === 504 && performance.now() >= deadline) throw new ConnectionError('timed out', 'ETIMEDOUT');
      if (status === 200 && request.parse) return request.parse(body) as T;
      const result = parseObject(body.toString(), request.maxDigits);
      if (result && (status === 200 || (status === 409 && 'conflicts' in result))) return result as T;
      throw fromResponse(status, retryAfter, body.toString());
    };
  }

  #connectionError({ target }: Node, { code, message }: ConnectionError, deadline: number): GranaryError {
    if (performance.now() >= deadline) {
      const text = `${target} did not answer in time; a write may still take effect`;
      return new DeadlineExceeded(text, 'DEADLINE_EXCEEDED');
    }
    // Once a node has answered, the settings are right, and one misconfigured node must not fail calls.
    if (!this.#answered && /^(ERR_SSL|ERR_TLS|EPROTO$)|CERT|SIGNATURE/.test(code)) {
      const advice = 'check that the node uses TLS, and the CA file and the client certificate';
      return new Unauthenticated(`TLS with ${target} failed: ${message.trim()}; ${advice}`, 'TLS_HANDSHAKE_FAILED');
    }
    return new Unavailable(`cannot reach ${target}: ${message}`, 'NODE_UNREACHABLE');
  }
}

function bestOf(nodes: Node[]): Node {
  return nodes.reduce((best, node) => (node.rank < best.rank ? node : best));
}

/** Returns the pause after so many attempts. A node's own delay grows as in its grpc-retry-pushback-ms trailer. */
export function backoff(attempts: number, retryAfterMs?: number): number {
  const grow = (ms: number, factor: number) => Math.min(ms * factor ** (attempts - 1), policy.maxBackoffMs);
  if (retryAfterMs) return Math.max(retryAfterMs, grow(retryAfterMs, 4)) * (1 + 0.2 * Math.random());
  return grow(policy.initialBackoffMs, policy.backoffMultiplier) * (0.8 + 0.4 * Math.random());
}

function checkTimeout(ms: number): number {
  if (!(ms > 0 && ms < 1e12)) throw new RangeError(`timeoutMs must be a positive, finite number; got ${ms}`);
  return ms;
}
