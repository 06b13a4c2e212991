// Runs the binary under test.
import { request, type APIRequestContext } from '@playwright/test';
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

const binary = process.env.GRANARY_BINARY || resolve(import.meta.dirname, '../../bin/granary');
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
  process.once('exit', () => child.kill('SIGTERM'));
  const [line] = await Promise.race([
    once(createInterface(child.stdout), 'line'),
    exited.then(() => Promise.reject(new Error(`granary ${args[0]} exited: ${log}`))),
  ]);
  const ready: Ready & { listen: string } = JSON.parse(line);
  stopped.delete(ready.listen);
  function stop(signal: NodeJS.Signals = 'SIGTERM') {
    stopped.add(ready.listen);
    child.kill(signal);
    return exited;
  }
  return { ...(ready as Ready), stop };
}

/** Returns the path of a connectors file with which a node accepts the template checkout. */
async function allowMockBank(dir: string) {
  await writeFile(`${dir}/default`, `whsec_${randomBytes(32).toString('base64')}`, { mode: 0o600 });
  const webhooks = { allow: ['http://127.0.0.1:7990'], secrets_dir: dir };
  await writeFile(`${dir}/connectors.yaml`, JSON.stringify({ webhooks }));
  return `${dir}/connectors.yaml`;
}

/** Returns each node's addresses and, for a cluster, the flags that form it. Its members need fixed ports. */
async function memberFlags(count: number) {
  const listen = (addresses: string[]) =>
    ['--listen', '--listen-peer', '--listen-gossip'].flatMap((flag, i) => [flag, addresses[i]]);
  if (count === 1) return [listen(Array(3).fill('127.0.0.1:0'))];
  const servers = Array.from({ length: 3 * count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const free = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  // Without a supervisor, a node that is killed stays down.
  const common = ['--bootstrap-expect', String(count), '--join', free[2], '--supervise=false'];
  return Array.from({ length: count }, (_, i) => [...listen(free.slice(3 * i)), ...common]);
}

/** Starts nodes with access control, which a demo lacks. The client and CLI have the admin role. */
export async function startMembers(count: number, ...flags: string[]) {
  const dir = await mkdtemp(`${tmpdir()}/granary-console-`);
  const certs = ['--certs-dir', `${dir}/certs`];
  await granary('cert', 'init', certs[1]);
  const options = ['--shards', '1', ...certs, '--connectors', await allowMockBank(dir), ...flags];
  const nodes = await Promise.all(
    (await memberFlags(count)).map((own, i) =>
      start<{ listen: string }>('start', '--data-dir', `${dir}/data${i}`, ...options, ...own),
    ),
  );
  const cli = (...args: string[]) => granary(...args, '--target', nodes[0].listen, ...certs);
  const createKey = async (name: string, ...roles: string[]) =>
    (await cli('auth', 'key', 'create', name, ...roles.flatMap((role) => ['--role', role]))).trim();
  const extraHTTPHeaders = { Authorization: `Bearer ${await createKey('root', 'admin')}` };
  const admin = await request.newContext({ extraHTTPHeaders, ignoreHTTPSErrors: true, timeout: 0 });
  const members = nodes.map((node) => {
    const client = new Client(`https://${node.listen}`, admin);
    return { ...node, client, ui: `${client.origin}/ui/` };
  });
  async function stop() {
    await admin.dispose();
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(dir, { recursive: true });
  }
  return { ui: members[0].ui, client: members[0].client, members, cli, createKey, stop };
}

export const startSecured = (...flags: string[]) => startMembers(1, ...flags);

export type Secured = Awaited<ReturnType<typeof startSecured>>;

/** Calls the API of a node. One with TLS needs a context that has a credential. */
export class Client {
  constructor(
    readonly origin: string,
    private readonly context?: APIRequestContext,
  ) {}

  private async post(url: string, data: string) {
    const headers = { 'Content-Type': 'application/json' };
    if (this.context) {
      const response = await this.context.post(url, { headers, data, maxRetries: 2 });
      return { status: response.status(), body: await response.json() };
    }
    const response = await fetch(url, { method: 'POST', headers, body: data });
    return { status: response.status, body: await response.json() };
  }

  /** Waits out leader changes. Callers use only requests that are safe to repeat. */
  async call(method: string, message: object) {
    if (method.endsWith('/ApplyApp')) message = { confirm: true, ...message };
    for (let attempt = 0; ; attempt++) {
      const { status, body } = await this.post(`${this.origin}/granary.${method}`, JSON.stringify(message));
      const unavailable = status === 503 || body.results?.some((r: Result) => r.status?.code === 14);
      if (!unavailable && status === 200) return body;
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
