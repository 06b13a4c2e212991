import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { HedgeBudget } from '../dist/hedge.js';
import { DeadlineExceeded, NotFound } from '../dist/index.js';
import { clientOf, hang, refusal, startNode } from './mock-node.js';

const state = { json: { n: 1 } };
/** Below the second after which a silent node is left even without a hedge. */
const short = { timeoutMs: 990 };
const event = { grain: 'a/b', type: 'T' };
const stored = { seq: '1' };

function afterCallTo(node, reply) {
  return async () => {
    while (!node.calls.length) await sleep(10, undefined, { ref: false });
    return sleep(200, reply);
  };
}

test('all waiting calls leave a paused node within their deadline, and later ones avoid it', async (t) => {
  const paused = await startNode(t, hang);
  const client = clientOf(paused, await startNode(t, state));
  const states = await Promise.all(Array.from({ length: 5 }, () => client.get('a/b', short)));
  assert.deepEqual(states, Array(5).fill({ n: 1 }));
  await client.get('a/later');
  assert.ok(paused.calls.every((call) => call.body.grain === 'a/b'));
});

test('a hedge has the same key, is retried, and its error counts if the first attempt times out', async (t) => {
  const paused = await startNode(t, hang);
  const other = await startNode(t, refusal('unavailable', 'NO_LEADER'), refusal('not_found', 'UNKNOWN_APP'));
  await assert.rejects(clientOf(paused, other).app('a').send('e', {}, { timeoutMs: 3000 }), NotFound);
  const keys = [...paused.calls, ...other.calls].map((call) => call.headers['idempotency-key']);
  assert.deepEqual(keys, Array(3).fill(keys[0]));
});

test('the error of a hedge neither ends the call nor moves later ones', async (t) => {
  for (const error of [refusal('unauthenticated', 'BAD_TOKEN'), refusal('unimplemented', '')]) {
    const other = await startNode(t, error);
    const client = clientOf(await startNode(t, afterCallTo(other, state), state), other);
    assert.deepEqual([await client.get('a/b'), await client.get('a/b')], [{ n: 1 }, { n: 1 }]);
    assert.equal(other.calls.length, 1);
  }
});

test('an event that a hedge refuses fails only if the first node stays silent', async (t) => {
  const other = await startNode(t, { results: [{ status: { code: 5 } }] });
  const slow = await startNode(t, afterCallTo(other, { results: [stored] }));
  assert.equal((await clientOf(slow, other).publish(event)).seq, 1);
  await assert.rejects(clientOf(await startNode(t, hang), other).publish(event, { timeoutMs: 3000 }), NotFound);
  assert.equal(other.calls.length, 2);
});

test('a publish ends when its two attempts have stored every event', async (t) => {
  const unavailable = { status: { code: 14 } };
  const other = await startNode(t, { results: [unavailable, stored] }, hang);
  const slow = await startNode(t, afterCallTo(other, { results: [stored, unavailable] }));
  const results = await clientOf(slow, other).publishMany([event, event], { timeoutMs: 8000 });
  assert.deepEqual([results[0].seq, results[1].seq], [1, 1]);
  assert.ok([...slow.calls, ...other.calls].every((call) => call.body.events.length));
});

test('a slow node still answers after its hedge has failed', async (t) => {
  let refused;
  const hedged = new Promise((resolve) => (refused = resolve));
  const slow = await startNode(t, () => hedged.then(() => sleep(100, state)));
  const other = await startNode(t, () => (refused(), refusal('resource_exhausted', 'OVERLOADED', '1000s')));
  assert.deepEqual(await clientOf(slow, other).get('a/b'), { n: 1 });
  assert.deepEqual([slow.calls.length, other.calls.length], [1, 1]);
});

test('a node that answers other calls gets no hedge', async (t) => {
  const busy = await startNode(t, (call) => (call.body.grain === 'a/slow' ? sleep(1500, state) : state));
  const other = await startNode(t, state);
  const client = clientOf(busy, other);
  let done = false;
  const slow = client.get('a/slow').finally(() => (done = true));
  while (!done) await client.get('a/b').then(() => sleep(20));
  await slow;
  assert.deepEqual(other.calls, []);
});

test('SQL, pulls and edits of lists are not hedged, but later calls move', async (t) => {
  const other = await startNode(t, state);
  const client = clientOf(await startNode(t, hang), other);
  const stop = new AbortController();
  const pulling = client.consume('s', { signal: stop.signal }).next();
  const calls = [
    client.sql('SELECT 1', [], short),
    client.app('a').editList('l', { add: ['k'], ...short }),
    client.app('a').replaceList('l', ['k'], short),
  ];
  await Promise.all(calls.map((call) => assert.rejects(call, DeadlineExceeded)));
  stop.abort();
  await pulling;
  assert.deepEqual(
    other.calls.map((call) => call.method),
    ['Release'],
  );
});

test('under overload, calls are hedged for a tenth of the time', () => {
  const budget = new HedgeBudget();
  const times = Array.from({ length: 1000 }, (_, i) => 100 * i);
  assert.equal(times.filter((now) => budget.allows(now)).length, 120);
});

test('without a budget, a call waits for its node', async (t) => {
  t.mock.method(HedgeBudget.prototype, 'allows', () => false);
  const other = await startNode(t, state);
  await assert.rejects(clientOf(await startNode(t, hang), other).get('a/b', short), DeadlineExceeded);
  assert.deepEqual(other.calls, []);
});

test('a signal ends a hedged call', async (t) => {
  const controller = new AbortController();
  const other = await startNode(t, () => (controller.abort(new Error('enough')), hang));
  await assert.rejects(clientOf(await startNode(t, hang), other).get('a/b', { signal: controller.signal }), /enough/);
});
