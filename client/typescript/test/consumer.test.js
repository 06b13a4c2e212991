import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { parse, stringify } from '../dist/json.js';
import { whileClosing } from '../dist/consumer.js';
import { clientOf, drop, refusal, startNode } from './mock-node.js';

whileClosing.timeoutMs = 120_000; // on a slow machine, a call would be repeated

const untilEmpty = { idleTimeoutMs: 0 };
const calls = (node) => node.calls.map(({ method, body }) => method + (body.ackIds ?? '')).join(' ');

function batch(keys, leaseDuration = '3600s') {
  const messages = [...keys].map((key, i) => ({ id: `${i}`, ackId: `${i}`, key, time: '2026-03-01T12:00:00Z' }));
  return { messages, lease: '7', leaseDuration, ordered: true };
}

test('an unacknowledged message holds back its key', async (t) => {
  const node = await startNode(t, batch('aab'), {});
  for await (const message of clientOf(node).consume('s', untilEmpty)) {
    if (message.key === 'b') assert.ok(await message.ack());
  }
  assert.equal(calls(node), 'Pull Nack0 Ack2 Pull Release');
});

test('leaving the loop nacks the current message and releases the rest', async (t) => {
  const node = await startNode(t, batch('ab'), {});
  for await (const message of clientOf(node).consume('s')) if (message) break;
  assert.equal(calls(node), 'Pull Nack0 Release');
});

test('a batch is acknowledged in one call', async (t) => {
  const node = await startNode(t, batch('abc'), {});
  for await (const pulled of clientOf(node).consumeBatches('s', untilEmpty)) assert.equal(await pulled.ack(), true);
  assert.equal(calls(node), 'Pull Ack0,1,2 Pull Release');
});

test('a batch omits what a nack has returned', async (t) => {
  for (const ordered of [true, false]) {
    const node = await startNode(t, { ...batch('ababa'), ordered }, {});
    const handled = [];
    for await (const pulled of clientOf(node).consumeBatches('s', untilEmpty)) {
      for (const message of pulled) {
        if (message.id === '2') await message.nack();
        else handled.push(message.id);
      }
      await pulled.ack();
    }
    const want = ordered ? '0,1,3' : '0,1,3,4';
    assert.deepEqual([handled.join(), calls(node)], [want, `Pull Nack2 Ack${want} Pull Release`]);
  }
});

test('a batch repeats a failed ack, and does not acknowledge a message whose nack failed', async (t) => {
  const denied = refusal('permission_denied', 'DENIED');
  const node = await startNode(t, batch('ab'), denied, denied, {});
  for await (const pulled of clientOf(node).consumeBatches('s', untilEmpty)) {
    await assert.rejects(pulled.messages[0].nack());
    await assert.rejects(pulled.ack());
    assert.equal(await pulled.ack(), true);
  }
  assert.equal(calls(node), 'Pull Nack0 Ack1 Ack1 Release Pull Release');
});

test('the rest of a batch is nacked only if it is one message', async (t) => {
  for (const [acked, want] of ['Pull Extend', 'Pull Ack0 Extend', 'Pull Ack0,1 Nack2 Release'].entries()) {
    const node = await startNode(t, batch('abc'), {});
    for await (const pulled of clientOf(node).consumeBatches('s')) {
      assert.equal(await pulled.ack(pulled.messages.slice(0, acked)), true);
      break;
    }
    assert.equal(calls(node), want);
  }
});

test('a failed batch returns after the backoff', async (t) => {
  for (const [attempt, want] of Object.entries({ 1: '1s', 4: '8s', 2000: '300s' })) {
    const pulled = batch('ab');
    pulled.messages[1].attempt = Number(attempt);
    const node = await startNode(t, pulled, {});
    const batches = clientOf(node).consumeBatches('s');
    await batches.next();
    await batches.return();
    assert.equal(node.calls.at(-1).body.leaseDuration, want);
  }
});

test('a batch reports a lost lease and refuses other messages', async (t) => {
  const node = await startNode(t, batch('ab'), refusal('failed_precondition', 'LEASE_EXPIRED'), {}, batch('a'), {});
  const batches = clientOf(node).consumeBatches('s');
  const { value: first } = await batches.next();
  assert.equal(await first.ack(), false);
  await assert.rejects((await batches.next()).value.ack(first.messages), /another batch/);
  await batches.return();
  assert.equal(calls(node), 'Pull Ack0,1 Release Pull Nack0 Release');
});

test('a signal stops the loop', async (t) => {
  const node = await startNode(t, batch('ab'), {});
  const stop = new AbortController();
  for await (const message of clientOf(node).consume('s', { signal: stop.signal })) {
    stop.abort();
    await message.ack();
  }
  assert.equal(calls(node), 'Pull Ack0 Release');
});

test('a lost response or lease is released', async (t) => {
  const node = await startNode(t, drop, {}, batch('ab'), refusal('failed_precondition', 'LEASE_EXPIRED'), {});
  for await (const message of clientOf(node).consume('s', untilEmpty)) assert.equal(await message.ack(), false);
  assert.equal(calls(node), 'Pull Release Pull Ack0 Release Pull Release');
});

test('the lease is extended during slow work', { timeout: 60_000 }, async (t) => {
  const received = new EventEmitter();
  const node = await startNode(t, batch('a', '0.3s'), (call) => (received.emit(call.method, call.body), {}));
  for await (const message of clientOf(node).consume('s', untilEmpty)) {
    for (let i = 0; i < 2; i++) assert.equal((await once(received, 'Extend'))[0].lease, '7');
    await message.ack();
  }
});

test('a consumed decision has the features that its subscription asked for', async (t) => {
  const row = { values: [{ intValue: '9007199254740993' }, {}], approximate: [0], incomplete: [1], cut: [1] };
  const decision = { outcome: 'approve', version: 1, features: ['card.sum', 'card.last'], row };
  const pulled = batch('a');
  Object.assign(pulled.messages[0], { type: 'granary.app.v1.Decided', json: { decision } });
  const messages = [];
  const client = clientOf(await startNode(t, pulled, {}));
  for await (const message of client.consume('s', { idleTimeoutMs: 0 })) messages.push(message);
  const { features, approximate, incomplete, cut, featuresUnavailable } = messages[0].decision();
  assert.deepEqual(features, { 'card.sum': 9007199254740993n, 'card.last': null });
  assert.deepEqual([approximate, incomplete, cut], [['card.sum'], ['card.last'], ['card.last']]);
  assert.equal(featuresUnavailable, undefined);
});

test('a consumed decision is that of decide without its features', async (t) => {
  for (const { decide, stream } of parse(
    readFileSync(new URL('../../testdata/decisions.json', import.meta.url), 'utf8'),
  )) {
    const pulled = batch('ab');
    Object.assign(pulled.messages[0], { type: 'granary.app.v1.Decided', json: { decision: stream } });
    const decided = stringify({ accepted: 1, duplicates: 0, decisions: [decide] });
    const client = clientOf(await startNode(t, decided, pulled, {}));
    const want = { ...(await client.app('a').decide('e', {})), features: {}, featuresUnavailable: true };
    const messages = [];
    for await (const message of client.consume('s', { idleTimeoutMs: 0 })) messages.push(message);
    assert.deepEqual(messages[0].decision(), want);
    assert.throws(messages[1].decision, /not a decision/);
  }
});
