import type { Client } from './granary';
import { markup } from './seed';

export const bigCents = '9007199254740993';

export const appFile = (name: string) => `app: ${name}
events:
  payment:
    fields: {id: string, at: time, card: string, device: string, cents: int, shop: string}
    id: id
    time: at
labels:
  fraud: {of: payment, otherwise: false}
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [10m, 7d]}
      largest: {max: payment.cents}
      shops: {last: payment.shop, n: 2}
      idle: {since_last: payment}
  device:
    key: device
    features:
      cards: {distinct: payment.card, over: 7d}
models:
  own: {learn: fraud}
decide:
  payment:
    entity: card
    rules:
      - {name: large, when: cents > 100000, then: decline}
      - {name: odd, when: ${JSON.stringify(`shop == ${JSON.stringify(markup)}`)}, then: review}
      - {name: ring, when: card == "bob", then: review, shadow: true}
    otherwise: approve
`;

/** Applies an app with eight payments: the third is reviewed, the seventh declined, and the last is another card's. */
export async function seedApp(client: Client, app: string) {
  await client.call('app.v1.AppService/ApplyApp', { source: appFile(app) });
  const payments = [300, 200, 198, 196, 194, 90, 30, 20].map((minutesAgo, i) => ({
    id: `p${i + 1}`,
    at: new Date(Date.now() - minutesAgo * 60_000).toISOString(),
    card: i === 7 ? 'bob' : markup,
    device: 'phone',
    shop: i === 2 ? markup : `s${i + 1}`,
    cents: i === 6 ? bigCents : i === 7 ? 50 : 100 * (i + 1),
  }));
  for (const [event, events] of Object.entries({ payment: payments, fraud_label: [{ id: 'p1' }] })) {
    const message = {
      app,
      event,
      events: events.map((e) => JSON.stringify(e).replace(`"${bigCents}"`, bigCents)),
      waitAll: true,
      batchId: 'seed',
    };
    await client.call('app.v1.AppService/SendEvents', message);
  }
}

/** Sends events, and returns once every entity has them. */
export function send(client: Client, app: string, event: string, events: object[]) {
  const batch = { events: events.map((e) => JSON.stringify(e)), waitAll: true, batchId: crypto.randomUUID() };
  return client.call('app.v1.AppService/SendEvents', { app, event, ...batch });
}
