import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AlreadyExists, FailedPrecondition } from '../dist/index.js';
import { clientOf, drop, failure, refusal, startNode } from './mock-node.js';

const ok = { seq: '1' };
const list = { id: 'l', variant: '', items: [{ key: '7', score: 1, source: 'request' }], version: 1 };
const status = (code, reason) => ({ status: { code, details: [{ reason }] } });
const accept = (call) => ({ accepted: call.body.length, duplicates: 0 });
const empty = (n) => Array(n).fill({});
const keyOf = (call) => call.headers['idempotency-key'];

test('a retry repeats the generated ids', async (t) => {
  const event = { grain: 'a/b', type: 'T' };
  for (const [write, reply] of [
    [(client) => client.publish(event), { results: [ok] }],
    [(client) => client.ask(event), {}],
    [(client) => client.publishMessages('t', [{ data: 'x' }]), {}],
    [(client) => client.app('a').send('e', {}), accept],
    [(client) => client.app('a').rank('e', {}), list],
    [(client) => client.app('a').actor('t', 'k').call('m'), { result: null }],
  ]) {
    const nodes = [await startNode(t, drop), await startNode(t, reply)];
    const client = clientOf(...nodes);
    await write(client);
    await write(client);
    const [first, retry, second] = nodes.flatMap((node) => node.calls).map((call) => call.raw + keyOf(call));
    assert.equal(first, retry);
    assert.notEqual(first, second);
  }
});

test('retract merges its batches', async (t) => {
  const node = await startNode(t, ({ body: { ids } }) => {
    return { retracted: ids.slice(2), alreadyRetracted: ids.slice(0, 1), unknown: ids.slice(1, 2), incompleteKeys: 1 };
  });
  const app = clientOf(node).app('a');
  const { retracted, ...rest } = await app.retract('e', [...Array(502).keys()]);
  assert.equal(retracted.length, 498);
  assert.deepEqual(rest, { alreadyRetracted: ['0', '500'], unknown: ['1', '501'], incompleteKeys: 2 });
  assert.deepEqual((await app.retract('e', 'p17')).alreadyRetracted, ['p17']);
  await assert.rejects(app.retract('e', undefined), TypeError);
});

test('retract names an owner', async (t) => {
  const node = await startNode(t, () => ({ retracted: ['p'], alreadyRetracted: [], unknown: [], incompleteKeys: 0 }));
  await clientOf(node).app('a').retract('e', 'p', { owner: 'card/ada' });
  assert.deepEqual(node.calls[0].body, { ids: ['p'], owner: 'card/ada' });
});

test('rank, and label an item', async (t) => {
  const node = await startNode(t, list, accept, refusal('invalid_argument', 'INVALID_EVENT'));
  const app = clientOf(node).app('a');
  const ranking = await app.rank('home', { user: 'u' }, { items: [7, 8n], limit: 1 });
  assert.deepEqual(ranking, { ...list, degraded: false, unavailable: [], failed: [], fallback: false });
  await app.label('clicked', ranking.id, { item: ranking.items[0].key });
  assert.deepEqual(node.calls[0].body, { user: 'u', items: ['7', '8'], limit: 1 });
  assert.deepEqual(node.calls[1].body, [{ id: 'l', item: '7', value: true }]);
  assert.equal((await failure(app.rank('home', {}))).idempotencyKey, keyOf(node.calls[2]));
  await assert.rejects(app.rank('home', ['7']), TypeError);
});

test('preview the next page', async (t) => {
  const missing = [{ key: 'a&b', reasons: ['where'] }];
  const node = await startNode(t, { ...list, nextPageToken: 't' }, { ...list, missing }, { version: 1 });
  const app = clientOf(node).app('a');
  const { nextPageToken } = await app.rank('home', {});
  const page = await app.previewRank('home', {}, { pageToken: nextPageToken, why: ['a&b', 7], variant: 'new' });
  assert.equal(node.calls[1].method, 'home?why=a%26b&why=7&variant=new');
  assert.deepEqual(node.calls[1].body, { pageToken: 't' });
  assert.deepEqual(page.missing, missing);
  await assert.rejects(app.previewRank('view', {}), { reason: 'NOT_RANKED' });
});

test('publish retries only temporary failures, and reports the others', async (t) => {
  const node = await startNode(t, { results: [ok, status(14, 'NO_LEADER'), status(9, 'REJECTED')] }, { results: [ok] });
  const error = await failure(clientOf(node).publishMany([0, 1, 2].map((i) => ({ grain: `a/${i}`, type: 'T' }))));
  assert.ok(error instanceof FailedPrecondition);
  assert.deepEqual([error.reason, ...error.failures.keys()], ['REJECTED', 2]);
  assert.deepEqual(node.calls[1].body.events, node.calls[0].body.events.slice(1, 2));
});

test('batches are bounded and have their own keys', async (t) => {
  const node = await startNode(t, accept);
  const app = clientOf(node).app('a');
  const large = { text: 'é'.repeat(300_000) };
  const { accepted } = await app.send('e', [...empty(501), large, large]);
  assert.deepEqual([accepted, ...node.calls.map((call) => call.body.length)], [503, 500, 2, 1]);
  assert.equal(new Set(node.calls.map(keyOf)).size, 3);
});

test('failures have the indexes of the input', async (t) => {
  const conflict = [409, { accepted: 499, duplicates: 0, conflicts: [7] }];
  const invalid = [400, { code: 'invalid_argument', message: 'events[1].n: bad' }];
  const app = clientOf(await startNode(t, accept, conflict, accept, conflict, invalid)).app('a');
  let error = await failure(app.send('e', empty(1001)));
  assert.ok(error instanceof AlreadyExists);
  assert.deepEqual([...error.failures.keys()], [507]);
  error = await failure(app.send('e', empty(1001)));
  assert.equal(error.message, 'events[501].n: bad');
  assert.deepEqual([...error.failures.keys()], [7, ...empty(501).map((_, i) => 500 + i)]);
});

test('the key of an error repeats the call', async (t) => {
  const node = await startNode(t, refusal('deadline_exceeded', 'DEADLINE_EXCEEDED'), accept);
  const app = clientOf(node).app('a');
  const { idempotencyKey } = await failure(app.send('e', {}));
  await app.send('e', {}, { idempotencyKey });
  assert.equal(...node.calls.map(keyOf));
});

test('values convert exactly', async (t) => {
  const node = await startNode(t, {}, accept);
  const client = clientOf(node);
  const data = { n: [5n, 2n ** 63n - 1n], b: Buffer.of(255), at: new Date(0) };
  await client.ask({ grain: 'a/b', type: 'T', data });
  await client.app('a').send('e', data);
  const rest = '"b":"/w==","at":"1970-01-01T00:00:00.000Z"';
  assert.equal(JSON.stringify(node.calls[0].body.event.json), `{"n":[5,"9223372036854775807"],${rest}}`);
  assert.equal(node.calls[1].raw, `[{"n":[5,9223372036854775807],${rest}}]`);
});

test('a number that may be rounded is not sent as an integer', async (t) => {
  const node = await startNode(t, { accepted: 1, duplicates: 0 });
  const app = clientOf(node).app('a');
  await app.send('e', { n: [2 ** 53 - 1, -(2 ** 60), 2n ** 60n] });
  assert.equal(node.calls[0].raw, '[{"n":[9007199254740991,-1.152921504606847e+18,1152921504606846976]}]');
});

test('a bad value stores nothing', async (t) => {
  const node = await startNode(t, accept);
  const app = clientOf(node).app('a');
  for (const v of [NaN, Infinity, new Date('x')])
    await assert.rejects(app.send('e', [...empty(600), { v }]), TypeError);
  await assert.rejects(app.send('e', (async function* () {})()), TypeError);
  assert.deepEqual(node.calls, []);
});

test('decide needs a decision', async (t) => {
  const app = clientOf(await startNode(t, accept)).app('a');
  await assert.rejects(app.decide('e', {}), { reason: 'NOT_DECIDED' });
});

test('a large list is one upload', async (t) => {
  const node = await startNode(t, { uploadToken: 'u.1' }, { size: 6000 }, { size: 0 });
  const app = clientOf(node).app('a');
  const keys = Array.from({ length: 6000 }, (_, i) => String(i).padStart(200, '0'));
  assert.deepEqual([await app.replaceList('l', keys), await app.replaceList('l', [])], [6000, 0]);
  const steps = node.calls.map(({ body }) => `${body.more} ${body.uploadToken}`);
  const sent = node.calls.flatMap(({ body }) => body.rows);
  assert.deepEqual(steps, ['true ', 'false u.1', 'false ']);
  assert.deepEqual(sent, keys);
});

test('a list edit merges only if asked', async (t) => {
  const node = await startNode(t, { changed: 1 }, { changed: 1 });
  const app = clientOf(node).app('a');
  await app.editList('l', { add: [{ key: 'k', rank: 1 }], merge: true });
  await app.editList('l', { add: ['k'], merge: false });
  const merges = node.calls.map(({ body }) => body.merge);
  assert.deepEqual(merges, [true, false]);
});
