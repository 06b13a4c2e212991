// Reads a JSON array of calls from each line, and prints their replies and CPU time. See matrix_callers.go.
import { createInterface } from 'node:readline';

import { Client } from '../../../client/typescript/dist/index.js';

const client = new Client();

async function consume(subscription, count) {
  const texts = [];
  for await (const batch of client.consumeBatches(subscription, { maxMessages: count })) {
    for (const message of batch) texts.push(message.text());
    if (!(await batch.ack())) throw new Error('the lease was lost');
    if (texts.length >= count) return texts;
  }
}

const verbs = {
  decide: (app, event, data) => client.app(app).decide(event, data),
  send: (app, event, data) => client.app(app).send(event, data, { decisions: true }),
  features: (app, entity, key) => client.app(app).features(entity, key),
  label: (app, name, id) => client.app(app).label(name, id),
  list: (app, name, key) => client.app(app).editList(name, { add: [key] }),
  rank: (app, event, data) => client.app(app).rank(event, data),
  call: (app, actor, key, method, args) => client.app(app).actor(actor, key).call(method, args),
  ask: (grain, type, data) => client.ask({ grain, type, data }),
  query: (grain, type, data) => client.query(grain, type, data),
  sql: async (text) => (await client.sql(text)).rows,
  publish: (topic, texts) => client.publishMessages(topic, texts.map((text) => ({ data: text, key: text }))),
  consume,
};

for await (const line of createInterface({ input: process.stdin })) {
  const calls = JSON.parse(line);
  const replies = [];
  const start = process.cpuUsage();
  for (const [verb, ...args] of calls) replies.push(await verbs[verb](...args));
  const { user, system } = process.cpuUsage(start);
  console.log(JSON.stringify({ seconds: (user + system) / 1e6, replies: replies.map((r) => JSON.stringify(r ?? null)) }));
}
client.close();
