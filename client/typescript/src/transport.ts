// Deadlines, retries and failover.
import { setTimeout as sleep } from 'node:timers/promises';
import { loadTls, tokenSource, type Credentials } from './credentials.js';
import { DeadlineExceeded, GranaryError, Unauthenticated, Unavailable } from './errors.js';
import { parseObject } from './json.js';
import { ConnectionError, Node, type Limits } from './node.js';
import type { CallOptions } from './options.js';
import { fromResponse, isRetryable } from './status.js';

/** The policy of docs/retry.json. */
export const policy = { maxAttempts: 5, initialBackoffMs: 100, maxBackoffMs: 5000, backoffMultiplier: 3 };

/** How long a node that did not answer ranks after those that answered with an error. */
const quarantineMs = 5000;

export interface Request {
  path: string;
  body?: string;
  idempotencyKey?: string;
  /** Reads a successful response that is not one JSON object. */
  parse?: (body: Buffer) => object;
}

export type Send = <T>(request: Request) => Promise<T>;

/** The requests of one call, which share its deadline if it has one. */
export interface Call {
  /** Repeats an attempt under the retry policy. A healthy node may take `waitMs` longer than usual. */
  retry<T>(attempt: (send: Send) => Promise<T>, waitMs?: number): Promise<T>;
  /** Sends a request under the retry policy. */
  send: Send;
}

/** Sends idempotent requests to one node until it fails, and then to the node whose failure is the oldest. */
export class Transport {
  readonly #nodes: Node[];
  readonly #token: () => string;
  readonly #timeoutMs: number;
  readonly #maxAttempts: number;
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
    this.#timeoutMs = checkTimeout(timeoutMs);
    this.#maxAttempts = maxAttempts;
  }

  start({ timeoutMs, signal }: CallOptions): Call {
    const deadline = timeoutMs === undefined ? undefined : performance.now() + checkTimeout(timeoutMs);
    const retry: Call['retry'] = (attempt, waitMs = 0) =>
      this.#retry(attempt, deadline ?? performance.now() + this.#timeoutMs + waitMs, waitMs, signal);
    return { retry, send: (request) => retry((send) => send(request)) };
  }

  /** Closes the idle connections. */
  close(): void {
    for (const node of this.#nodes) node.close();
  }

  async #retry<T>(attempt: (send: Send) => Promise<T>, deadline: number, waitMs: number, signal?: AbortSignal) {
    // A silent node gets only a part of a long timeout. That part doubles, so a slow call still completes.
    let silenceMs = Math.min(Math.max(1000, (deadline - performance.now()) / 3), 10_000);
    const unreachable = new Set<Node>();
    for (let attempts = 0; ;) {
      const node = this.#bestNode();
      if (performance.now() >= deadline) {
        throw new DeadlineExceeded('the timeout passed before the call completed', 'DEADLINE_EXCEEDED');
      }
      let error: GranaryError;
      try {
        const result = await attempt(this.#sender(node, { deadline, silenceMs: silenceMs + waitMs, signal }));
        node.rank = 0;
        return result;
      } catch (cause) {
        if (cause instanceof ConnectionError) {
          if (cause.code === 'STALE') continue;
          node.rank = performance.now() + quarantineMs;
          error = this.#connectionError(node, cause, deadline);
          if (!isRetryable(error)) throw error;
          if (cause.code === 'ETIMEDOUT') silenceMs *= 2;
          // As in gRPC, passing over a node that is down is not an attempt.
          if (!unreachable.add(node).has(this.#bestNode())) continue;
        } else if (cause instanceof GranaryError && isRetryable(cause)) {
          node.rank = performance.now();
          error = cause;
        } else throw cause;
      }
      const pause = backoff(++attempts, error.retryAfterMs);
      if (attempts >= this.#maxAttempts || performance.now() + pause >= deadline) throw error;
      await sleep(pause, undefined, { signal }).catch(() => signal?.throwIfAborted());
      unreachable.clear();
    }
  }

  #bestNode(): Node {
    return this.#nodes.reduce((best, node) => (node.rank < best.rank ? node : best));
  }

  #sender(node: Node, limits: Limits): Send {
    return async <T>(request: Request) => {
      const token = this.#token();
      const headers = {
        'content-type': 'application/json',
        'user-agent': 'granary-typescript',
        ...(token && { authorization: `Bearer ${token}` }),
        ...(request.idempotencyKey && { 'idempotency-key': request.idempotencyKey }),
      };
      const { status, retryAfter, body } = await node.request(request.path, request.body, headers, limits);
      this.#answered = true;
      if (status === 200 && request.parse) return request.parse(body) as T;
      const result = parseObject(body.toString());
      if (result && (status === 200 || (status === 409 && 'conflicts' in result))) return result as T;
      throw fromResponse(status, retryAfter, body.toString());
    };
  }

  #connectionError({ target }: Node, { code, message }: ConnectionError, deadline: number): GranaryError {
    if (performance.now() >= deadline) {
      return new DeadlineExceeded(`${target} did not answer in time`, 'DEADLINE_EXCEEDED');
    }
    // Once a node has answered, the settings are right, and one misconfigured node must not fail calls.
    if (!this.#answered && /^(ERR_SSL|ERR_TLS|EPROTO$)|CERT|SIGNATURE/.test(code)) {
      const advice = 'check that the node uses TLS, and the CA file and the client certificate';
      return new Unauthenticated(`TLS with ${target} failed: ${message.trim()}; ${advice}`, 'TLS_HANDSHAKE_FAILED');
    }
    return new Unavailable(`cannot reach ${target}: ${message}`, 'NODE_UNREACHABLE');
  }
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
