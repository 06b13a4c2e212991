import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Client, credentialsFromEnv, Unauthenticated, Unavailable } from '../dist/index.js';
import { backoff, policy } from '../dist/transport.js';
import { clientOf, drop, failure, hang, refusal, startNode } from './mock-node.js';

const state = { json: { n: 1 } };

test('follows the published policy', async (t) => {
  const { retryPolicy } = JSON.parse(readFileSync(new URL('../../../docs/retry.json', import.meta.url)))
    .methodConfig[0];
  const { maxAttempts, backoffMultiplier, initialBackoff, maxBackoff } = retryPolicy;
  const [initialBackoffMs, maxBackoffMs] = [initialBackoff, maxBackoff].map((text) => 1000 * parseFloat(text));
  assert.deepEqual(policy, { maxAttempts, backoffMultiplier, initialBackoffMs, maxBackoffMs });
  t.mock.method(Math, 'random', () => 0);
  assert.deepEqual([backoff(2), backoff(9), backoff(2, 100), backoff(2, 10_000)], [240, 4000, 400, 10_000]);

  const node = await startNode(t, refusal('unavailable', 'NO_LEADER', '0.001s'));
  const error = await failure(clientOf(node).get('a/b'));
  assert.ok(error instanceof Unavailable);
  assert.deepEqual([error.reason, error.metadata, node.calls.length], ['NO_LEADER', { shard: '1' }, maxAttempts]);
});

test('gives up on final errors, and if the pause would pass the deadline', async (t) => {
  for (const [reply, code] of [
    [refusal('resource_exhausted', 'LIMIT'), 'RESOURCE_EXHAUSTED'],
    [refusal('resource_exhausted', 'DISK_FULL', '1000s'), 'RESOURCE_EXHAUSTED'],
    [[502, '<p>', { 'retry-after': '1000' }], 'UNAVAILABLE'],
    [refusal('data_loss', 'CORRUPT'), 'DATA_LOSS'],
    ['<p>', 'UNKNOWN'],
  ]) {
    const node = await startNode(t, reply);
    await assert.rejects(clientOf(node).get('a/b'), { code });
    assert.equal(node.calls.length, 1);
  }
});

test('fails over past more nodes than it has attempts, and stays', async (t) => {
  const dead = await Promise.all(Array.from({ length: 6 }, () => startNode(t, drop)));
  const live = await startNode(t, state);
  const client = clientOf(...dead, live);
  await client.get('a/b');
  await client.get('a/b');
  assert.ok(dead.every((node) => node.calls.length === 1));
  assert.equal(live.calls[0].peer, live.calls[1].peer);
});

test('replaces a stale connection on the same node', async (t) => {
  const other = await startNode(t, state);
  const client = clientOf(await startNode(t, state, drop, state), other);
  await client.get('a/b');
  await client.get('a/b');
  assert.deepEqual(other.calls, []);
});

test('a signal ends a call', async (t) => {
  const controller = new AbortController();
  const node = await startNode(t, () => (controller.abort(new Error('enough')), hang));
  await assert.rejects(clientOf(node).get('a/b', { signal: controller.signal }), /enough/);
});

test('refuses bad settings', () => {
  for (const targets of ['', 'http://a:1', 'a', 'a:0', 'a:1,', []])
    assert.throws(() => new Client({ targets }), /PORT/);
  const file = fileURLToPath(import.meta.url);
  for (const [credentials, message] of [
    [{ token: 'a b' }, /printable/],
    [{ token: 'a', tokenFile: file }, /use one/],
    [{ certFile: file }, /both/],
    [{ caFile: file }, /cannot load/],
    [{ certsDir: 'missing' }, /ca\.crt/],
  ]) {
    assert.throws(() => new Client({ targets: '127.0.0.1:1', credentials }), message);
  }
});

test('sends a token without TLS to loopback only', () => {
  const credentials = { token: 'secret' };
  new Client({ targets: 'localhost:1,[::1]:1,127.0.0.2:1', credentials });
  assert.throws(() => new Client({ targets: '127.0.0.1:1,127.0.0.1.invalid:1', credentials }), Unauthenticated);
});

test('reads the environment and a renewed token', async (t) => {
  const node = await startNode(t, state);
  const directory = mkdtempSync(join(tmpdir(), 'granary-'));
  const file = join(directory, 'token');
  const { env } = process;
  t.after(() => ((process.env = env), rmSync(directory, { recursive: true })));
  writeFileSync(file, '\ufeffone\r\n', 'utf16le');
  process.env = { GRANARY_TARGET: node.target, GRANARY_TOKEN_FILE: file };
  const client = new Client();
  let now = performance.now();
  t.mock.method(performance, 'now', () => now);
  for (const text of ['', 'two']) {
    writeFileSync(file, text);
    now += 2000;
    await client.get('a/b');
  }
  assert.equal(node.calls.map((call) => call.headers.authorization).join(), 'Bearer one,Bearer two');
  process.env.GRANARY_TLS = 'ture';
  assert.ok(credentialsFromEnv().tls);
});
