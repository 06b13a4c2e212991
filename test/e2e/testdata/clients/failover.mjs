// Write until the file `stop` exists, print a line for each round, and check that everything counted once.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { Client } from 'granary-client';

const large = 2n ** 53n + 1n;
const name = process.argv[2];
const client = new Client({ timeoutMs: 120_000, maxAttempts: 1000 }); // an election can be slow on a loaded machine
const [app, grain, topic] = [client.app('tally'), `probe/${name}`, name];
const hits = [0, 1, 2, 3, 4].map((n) => ({ user: name + n, site: name, n }));
const counter = app.actor('counter', name);
const acknowledged = new Set();
let rounds = 0;
let at, decision;

await client.publishMessages(topic, [{ data: { round: 0, n: large } }]);
for await (const message of client.consume(name)) {
  const { round, n } = message.json();
  assert.ok(n === large && !acknowledged.has(round), message.text());
  if (await message.ack()) acknowledged.add(round);
  if (round < rounds) continue;
  if (existsSync('stop')) break;
  await client.publishMany(Array(5).fill({ grain, type: 'Measured', data: { amount: 1 } }));
  assert.equal((await client.ask({ grain, type: 'Question', data: { value: large } })).value, `${large}`);
  await app.send('hit', hits);
  at = new Date();
  decision = await app.decide('hit', { user: name, site: name, n: large, at }, { waitAll: true });
  assert.deepEqual([decision.rule, decision.features['user.hits']], ['large', rounds]);
  await client.publishMessages(topic, [{ data: { round: ++rounds, n: large } }]);
  assert.equal(await counter.call('add'), rounds);
  console.log(rounds);
}

const { measured, questions } = await client.get(grain);
assert.deepEqual([measured, questions], [`${5 * rounds}`, `${rounds}`]);
await app.send('hit', hits, { waitAll: true });
assert.deepEqual((await app.features('site', name)).features, { hits: 6 * rounds + 5, largest: large });
const sql = async (text, parameters) => (await client.sql(text, parameters)).rows;
const summary = 'SELECT count(*), max(n), max(at) = :at FROM tally_hit WHERE user = :name';
assert.deepEqual(await sql(summary, { name, at }), [[rounds, large, 1]]);
assert.deepEqual(await sql(`SELECT count(*) FROM ${topic}`), [[rounds + 1]]);
// One response cannot hold these rows.
assert.equal((await sql('SELECT zeroblob(1000) FROM generate_series(1, 5000)')).length, 5000);

await app.label('bad', decision.id);
const explanation = await app.explain('hit', decision.id);
assert.deepEqual([explanation.decision, explanation.data.n], [decision, large]);
for await (const message of client.consume(`${name}_decisions`)) {
  await message.ack();
  if (message.decision().id !== decision.id) continue;
  assert.deepEqual(message.decision(), { ...decision, features: {}, featuresUnavailable: true });
  break;
}
for await (const message of client.consume(`${name}_labels`)) {
  await message.ack();
  const { id, label, value } = message.json();
  if (id !== decision.id) continue;
  assert.deepEqual([label, value], ['bad', true]);
  break;
}
const charge = { transactionId: 't', merchant: 'm', amountCents: 5 };
await client.publish({ grain: `account/${name}`, type: 'Charged', data: charge });
assert.equal((await client.query(`account/${name}`, 'Profile')).count, '1');

for (const key of ['a/../b//', '..', 'Zoë 100%?#']) assert.equal(await app.actor('counter', key).call('key'), key);
const [before, huge] = [new Date(Date.now() + 1), 10n ** 30n]; // a Date drops microseconds
await assert.rejects(counter.call('add', { n: -huge }), { reason: 'REJECTED', message: 'below zero' });
await assert.rejects(counter.call('add', { n: 'text' }), { reason: 'SCRIPT_FAILED', message: /counter\.star:2/ });
while (Date.now() <= before) await new Promise(setImmediate);
const total = huge + BigInt(rounds);
for (let i = 0; i < 2; i++) assert.equal(await counter.call('add', { n: huge }, { idempotencyKey: 'once' }), total);
assert.equal(await counter.call('add_later', { seconds: 11 }), total + 1n); // longer than a node waits
assert.deepEqual([await counter.state({ at: before }), await counter.state()], [{ n: rounds }, { n: total + 1n }]);

for (const [credentials, reason] of [
  [{ tls: true }, 'TLS_HANDSHAKE_FAILED'],
  [{ caFile: 'certs/ca.crt' }, 'CREDENTIAL_MISSING'],
]) {
  await assert.rejects(new Client({ credentials }).get(grain), { code: 'UNAUTHENTICATED', reason });
}
