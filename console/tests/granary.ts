// Runs the binary under test.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

const binary = process.env.GRANARY_BINARY || resolve(import.meta.dirname, '../../build/console/granary');
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GRANARY_')));

export const exec = promisify(execFile);
export const granary = async (...args: string[]) => (await exec(binary, args, { env })).stdout;

/** The addresses of nodes that were stopped. A page that is still open can no longer reach them. */
export const stopped = new Set<string>();

/** Starts a command that runs until it is stopped, and returns its first line of JSON. */
export async function start<Ready>(...args: string[]) {
  const child = spawn(binary, [...args, '--output', 'json'], { env });
  let log = '';
  child.stderr.on('data', (text) => (log += text));
  const exited = once(child, 'exit');
  const terminate = () => child.kill('SIGTERM');
  process.once('exit', terminate);
  const [line] = await Promise.race([
    once(createInterface(child.stdout), 'line'),
    exited.then(() => Promise.reject(new Error(`granary ${args[0]} exited: ${log}`))),
  ]);
  const ready: Ready & { listen: string } = JSON.parse(line);
  stopped.delete(ready.listen);
  return { ...(ready as Ready), stop: () => (stopped.add(ready.listen), terminate(), exited) };
}

/** Calls the API of a node without TLS. */
export class Client {
  constructor(readonly origin: string) {}

  /** Waits out leader changes. Callers use only requests that are safe to repeat. */
  async call(method: string, message: object) {
    for (let attempt = 0; ; attempt++) {
      const init = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(message) };
      const response = await fetch(`${this.origin}/granary.${method}`, init);
      const body = await response.json();
      const unavailable = response.status === 503 || body.results?.some((r: Result) => r.status?.code === 14);
      if (!unavailable && response.ok) return body;
      if (!unavailable || attempt === 100) throw new Error(`${method}: ${JSON.stringify(body)}`);
      await new Promise((resolve) => setTimeout(resolve, 300));
    }
  }

  async publish(events: Event[]): Promise<Result[]> {
    const withIds = events.map((event) => ({ id: crypto.randomUUID(), ...event }));
    return (await this.call('v1.EventService/Publish', { events: withIds })).results;
  }

  query = async (grain: string, type: string) => (await this.call('v1.GrainService/Query', { grain, type })).json;
  state = async (grain: string) => (await this.call('v1.GrainService/Get', { grain })).json;
}

type Result = { status?: { code?: number } };
export type Event = { grain: string; type: string; json: object; time?: string };
