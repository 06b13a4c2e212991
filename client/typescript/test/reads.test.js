import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Aborted } from '../dist/index.js';
import { parse, stringify } from '../dist/json.js';
import { clientOf, startNode } from './mock-node.js';

const end = 'event: end\ndata: {}\n\n';
const types = ['INTEGER', 'UNSIGNED', 'BOOLEAN', 'TIMESTAMP', 'REAL', 'BLOB'];
const columns = types.map((name) => ({ name, type: `COLUMN_TYPE_${name}` }));
const values = [
  { integer: '9223372036854775807' },
  { text: '18446744073709551615' },
  { integer: '1' },
  { text: '2026-03-01 12:00:00.25' },
  { real: 'Infinity' },
  { blob: '/w==' },
];
const rows = [{ values }, { values: Array(6).fill({}) }];
const row = [2n ** 63n - 1n, 2n ** 64n - 1n, true, new Date('2026-03-01T12:00:00.250Z'), Infinity, Buffer.of(255)];
const events = `data: ${JSON.stringify({ columns })}\n\n:\n\ndata: ${JSON.stringify({ rows })}\n\n`;

test('SQL values are exact', async (t) => {
  const table = await clientOf(await startNode(t, events + end)).sql('');
  assert.deepEqual(table.rows, [row, Array(6).fill(null)]);
  assert.equal(table.toObjects()[0].BOOLEAN, true);
});

test('an explanation has its timeline, which is no part of its decision', async (t) => {
  const time = '2026-03-01T12:00:00Z';
  const change = { time, label: 'refund', value: true, amount: 300 };
  const node = await startNode(t, { id: 'a', outcome: 'review', time, arriveTime: time, timeline: [change] });
  const { timeline, decision } = await clientOf(node).app('a').explain('e', 'a');
  assert.deepEqual(timeline, [{ ...change, time: new Date(time) }]);
  assert.equal('timeline' in decision, false);
});

test('SQL warnings are returned each time and emitted once', async (t) => {
  const emit = t.mock.method(process, 'emitWarning', () => {});
  const warned = `data: {"warnings":["a time is text"]}\n\n${end}`;
  const client = clientOf(await startNode(t, warned, warned));
  assert.deepEqual((await client.sql('')).warnings, ['a time is text']);
  assert.deepEqual((await client.sql('')).warnings, ['a time is text']);
  assert.equal(emit.mock.callCount(), 1);
});

test('SQL never returns a part', async (t) => {
  const client = clientOf(await startNode(t, events, events + end, `${events}event: error\ndata: {"code":10}\n\n`));
  assert.equal((await client.sql('')).rows.length, 2);
  await assert.rejects(client.sql(''), Aborted);
});

test('features of many keys', async (t) => {
  const node = await startNode(t, ({ body }) => ({ entities: body.keys.map((k) => ({ features: { k } })) }));
  const app = clientOf(node).app('a');
  const numbers = [...Array(300).keys()];
  const keys = (await app.featuresMany('e', [['a', 'b/%', true], ...numbers])).map((row) => row.features.k);
  assert.deepEqual(keys, ['a/b%2F%25/true', ...numbers.map(String)]);
  assert.equal(node.calls.length, 2);
  for (const key of [undefined, 2 ** 60]) await assert.rejects(app.features('e', key), TypeError);
});

test('random JSON survives a round trip', () => {
  let seed = 1;
  const below = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const pick = (list) => list[below(list.length)];
  const pieces = ['"', '\\', ':', ',', '[', '-', ' ', '\n', 'é', '9007199254740993'];
  const text = () => Array.from({ length: below(6) }, () => pick(pieces)).join('');
  const scalars = [null, true, 2 ** 53 - 1, 2n ** 53n, -(2n ** 63n), 2n ** 64n - 1n, 1e21, 1e20, 0.1 + 0.2, -1.5e-300];
  const list = (depth) => Array.from({ length: below(4) }, () => value(depth + 1));
  const object = (depth) => Object.fromEntries(list(depth).map((member) => [text(), member]));
  const value = (depth) => pick([text, () => pick(scalars), ...(depth < 4 ? [list, object] : [])])(depth);
  for (let i = 0; i < 5000; i++) {
    const want = value(0);
    assert.deepEqual(parse(stringify(want)), want);
  }
  const long = ['"'.repeat(1 << 20), 2n ** 60n];
  assert.deepEqual(parse(stringify(long)), long);
});

test('decisions and features have stops, holdouts and cut values', async (t) => {
  const holdout = { outcome: 'decline', rule: 'model', weight: 50 };
  const decisions = [
    { outcome: 'decline', stopped: true, cut: ['n'] },
    { outcome: 'approve', holdout },
  ];
  const entities = [{ features: {}, cut: ['n'] }, { features: {} }];
  const app = clientOf(await startNode(t, { accepted: 2, duplicates: 0, decisions }, { entities })).app('a');
  const [stopped, held] = (await app.send('e', [{}, {}], { decisions: true })).decisions;
  assert.deepEqual([stopped.stopped, stopped.cut, held.stopped, held.holdout], [true, ['n'], undefined, holdout]);
  const [cut, exact] = await app.featuresMany('e', ['a', 'b']);
  assert.deepEqual([cut.cut, 'cut' in exact], [['n'], false]);
});
