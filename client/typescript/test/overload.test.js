import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RetryBudget } from '../dist/budget.js';
import { DeadlineExceeded, ResourceExhausted } from '../dist/index.js';
import { clientOf, drop, failure, hang, refusal, startNode } from './mock-node.js';

const state = { json: { n: 1 } };

function keyOverloaded(metadata) {
  return [429, { code: 'resource_exhausted', details: [{ debug: { reason: 'KEY_OVERLOADED', metadata } }] }];
}

test('each slow node gets a call once', async (t) => {
  const [only, sql, ...two] = await Promise.all(Array.from({ length: 4 }, () => startNode(t, hang)));
  const options = { timeoutMs: 3000 };
  const calls = [
    clientOf(only).get('a/b', options),
    clientOf(sql).sql('', [], options),
    clientOf(...two).get('a/b', options),
  ];
  await Promise.all(calls.map((call) => assert.rejects(call, DeadlineExceeded)));
  assert.deepEqual(
    [only, sql, ...two].map((node) => node.calls.length),
    [1, 1, 1, 1],
  );
});

test('after a long silence, a second connection may answer', async (t) => {
  const now = performance.now.bind(performance);
  const node = await startNode(t, () => (t.mock.method(performance, 'now', () => now() + 10_000), hang), state);
  assert.deepEqual(await clientOf(node).get('a/b'), { n: 1 });
});

test('each attempt sends the time that is left', async (t) => {
  const node = await startNode(t, refusal('resource_exhausted', 'GATEWAY_OVERLOADED', '0.05s'), state);
  await clientOf(node).get('a/b', { timeoutMs: 100_000 });
  await clientOf(node).get('a/b', { timeoutMs: 1e11 });
  const [first, second, longest] = node.calls.map((call) => Number(call.headers['connect-timeout-ms']));
  assert.ok(50_000 < second && second < first && first <= 100_000, `${first}, ${second}`);
  assert.equal(longest, 9_999_999_999);
});

test('the retry budget has a reserve, and grows with calls and time', () => {
  const budget = new RetryBudget();
  for (const [calls, now, want] of [
    [0, 0, 100],
    [55, 0, 5],
    [0, 2000, 20],
    [5000, 3_600_000, 100],
  ]) {
    for (let i = 0; i < calls; i++) budget.countCall();
    let got = 0;
    while (budget.spend(now)) got++;
    assert.equal(got, want);
  }
});

test('the budget limits retries under overload, but not during an election', async (t) => {
  t.mock.method(performance, 'now', () => 1);
  for (const [code, attempts] of [
    ['resource_exhausted', 56 + 100 + 5],
    ['unavailable', 56 * 5],
  ]) {
    const node = await startNode(t, refusal(code, 'REFUSED', '0.00001s'));
    const client = clientOf(node);
    for (let i = 0; i < 56; i++) await assert.rejects(client.get('a/b'), { reason: 'REFUSED' });
    assert.equal(node.calls.length, attempts);
  }
});

test('the refusal of a key names the entity or actor, and is not retried', async (t) => {
  const node = await startNode(t, keyOverloaded({ entity: 'device' }), keyOverloaded({ actor: 'cart' }));
  const other = await startNode(t, state);
  const app = clientOf(node, other).app('shop');
  const error = await failure(app.decide('payment', {}));
  assert.ok(error instanceof ResourceExhausted);
  assert.deepEqual([error.reason, error.overloaded], ['KEY_OVERLOADED', 'device']);
  assert.equal((await failure(app.actor('cart', 'ada').call('add'))).overloaded, 'cart');
  assert.deepEqual([node.calls.length, other.calls], [2, []]);
  assert.equal(Object.assign(error, { reason: 'UNKNOWN_ENTITY' }).overloaded, undefined);
});

test('a refused call whose first attempt was lost can be repeated', async (t) => {
  const node = await startNode(t, drop, keyOverloaded({ entity: 'card' }));
  const { idempotencyKey } = await failure(clientOf(node).app('shop').decide('payment', {}));
  assert.deepEqual(
    node.calls.map((call) => call.headers['idempotency-key']),
    Array(2).fill(`${idempotencyKey}-0`),
  );
});
