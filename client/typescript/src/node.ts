// HTTP connections to one node.
import { Agent, request, type OutgoingHttpHeaders } from 'node:http';
import { connect, isIP, isIPv4 } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { loadTls, type Credentials } from './credentials.js';

/** A longer timer would fire at once. */
const maxTimerMs = 2 ** 30;

export interface Response {
  status: number;
  retryAfter: string;
  body: Buffer;
}

/** Limits of one request. */
export interface Limits {
  /** A time of `performance.now`. */
  deadline: number;
  /** How long the node may send nothing. */
  silenceMs: number;
  signal?: AbortSignal;
}

/** The request got no complete response. Its code is Node's, or STALE if the node had closed a pooled connection. */
export class ConnectionError extends Error {
  constructor(
    message: string,
    readonly code = '',
  ) {
    super(message);
  }
}

/** A pool of connections to one address. Idle ones do not keep the process alive. */
export class Node {
  /** Calls go to the node with the lowest rank. */
  rank = 0;
  /** The time of the last response. */
  answeredAt = 0;
  readonly #host: string;
  readonly #port: number;
  readonly #agent = new Agent({ keepAlive: true });

  constructor(
    readonly target: string,
    credentials: Credentials,
  ) {
    const match = /^(?:\[([\w:.%]+)\]|([\w.-]+)):(\d{1,5})$/.exec(target);
    const host = (this.#host = match?.[1] ?? match?.[2] ?? '');
    const port = (this.#port = Number(match?.[3]));
    if (!(port > 0 && port < 65536)) {
      throw new TypeError(`the target ${JSON.stringify(target)} is not HOST:PORT, such as 127.0.0.1:7080`);
    }
    this.#agent.createConnection = () => {
      const secureContext = loadTls(credentials);
      const servername = isIP(host) ? undefined : host;
      return (secureContext ? connectTls({ host, port, servername, secureContext }) : connect(port, host)).setNoDelay();
    };
  }

  /** Judges by the target and not the socket, which may lead to a local proxy. */
  isLoopback(): boolean {
    return this.#host === 'localhost' || this.#host === '::1' || (isIPv4(this.#host) && this.#host.startsWith('127.'));
  }

  /** Sends a POST, or a GET if there is no body. */
  async request(path: string, body: string | undefined, headers: OutgoingHttpHeaders, limits: Limits) {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let reused = false;
    try {
      return await new Promise<Response>((resolve, reject) => {
        const address = { host: this.#host, port: this.#port, agent: this.#agent };
        const method = body === undefined ? 'GET' : 'POST';
        const outgoing = request({ ...address, method, path, headers, signal: limits.signal }, (incoming) => {
          const { statusCode: status = 0, headers } = incoming;
          const chunks: Buffer[] = [];
          reused = false;
          this.answeredAt = performance.now();
          incoming.on('data', (chunk: Buffer) => chunks.push(chunk)).on('data', restartTimer);
          incoming.on('end', () =>
            resolve({ status, retryAfter: headers['retry-after'] ?? '', body: Buffer.concat(chunks) }),
          );
          incoming.on('error', reject);
        });
        const restartTimer = () => {
          clearTimeout(timer);
          const ms = Math.ceil(Math.min(limits.silenceMs, limits.deadline - performance.now(), maxTimerMs));
          timer = setTimeout(
            () => outgoing.destroy(new ConnectionError('timed out', 'ETIMEDOUT')),
            Math.max(1, ms + 2), // timers use a coarser clock, and must not end before the deadline
          );
        };
        restartTimer();
        reused = outgoing.reusedSocket;
        outgoing.on('error', reject).end(body);
      });
    } catch (error) {
      limits.signal?.throwIfAborted();
      this.close(); // the other connections are likely to be broken too
      const { message, code } = error as ConnectionError;
      throw new ConnectionError(message || code, reused && ['ECONNRESET', 'EPIPE'].includes(code) ? 'STALE' : code);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Closes the idle connections. */
  close(): void {
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy();
  }
}
