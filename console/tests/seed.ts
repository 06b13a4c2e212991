import { expect } from '@playwright/test';
import type { Client, Event } from './granary';

/** Breaks a page, URL or shell command that does not treat it as text. */
export const markup = `<img src=x onerror=alert(1)>"'&a=%2F/../$(exit)#`;
export const maxUint64 = '18446744073709551615';

/** Returns eight days of charges for some cards, each with its label. Every third card is stolen on the last day. */
function payments(firstCard: number, cards: number, daysAgo: number): Event[] {
  const events = Array.from({ length: 8 * cards }, (_, i) => {
    const [day, card] = [Math.floor(i / cards), firstCard + (i % cards)];
    const fraud = day === 7 && card % 3 === 0;
    const amountCents = (1000 + ((card * 131 + day * 577) % 2000)) * (fraud && card % 7 ? 6 + (card % 40) : 1);
    const time = new Date(Date.now() - (daysAgo - i / cards) * 86_400_000).toISOString();
    const [grain, transactionId] = [`account/${card}`, `tx-${card}-${day}`];
    const charge = { transactionId, merchant: `shop-${(card * 7 + day) % 60}`, amountCents, currency: 'EUR' };
    return [
      { grain, type: 'Charged', time, json: charge },
      { grain, type: 'Labelled', time, json: { transactionId, fraud } },
    ];
  });
  return events.flat();
}

async function seedFraud(client: Client) {
  const training = payments(100, 120, 20);
  for (let i = 0; i < training.length; i += 500) await client.publish(training.slice(i, i + 500));
  await expect.poll(() => client.query('granary.trainer/fraud', 'GetStatus')).toHaveProperty('modelVersion');
  await expect.poll(() => client.state('granary.scorer/0')).toHaveProperty('model');
  await client.publish(payments(300, 45, 9));

  // The last charge is 50 times the usual amount, which the default policy never approves.
  await client.publish(
    [1200, 1850, 990, 1420, 2100, 1675, 987_650].map((amountCents, i) => ({
      grain: `account/${markup}`,
      type: 'Charged',
      json: { transactionId: `${markup}${i}`, merchant: markup, amountCents, currency: 'EUR' },
    })),
  );
}

async function seedMessaging(client: Client) {
  await client.call('messaging.v1.TopicService/CreateTopic', { topic: { name: 'orders', partitions: 1 } });
  for (const subscription of [
    { name: 'billing', stream: 'orders' },
    { name: 'review-desk', stream: 'fraud.alerts' },
  ]) {
    await client.call('messaging.v1.SubscriptionService/CreateSubscription', {
      subscription,
      start: { beginning: true },
    });
  }
  const messages = [
    { key: markup, text: markup, headers: { note: markup } },
    { key: 'big', text: `{"total":${maxUint64}}` },
  ];
  await client.call('messaging.v1.TopicService/Publish', { topic: 'orders', batchId: 'seed', messages });
}

/** Feeds the probes' announcements back to them. Each such cycle ends in a dead letter after 64 hops. */
async function seedDeadLetters(client: Client) {
  const subscription = { name: 'cycle', stream: 'probe.values', kind: { kind: 'probe', type: 'Announce' } };
  await client.call('messaging.v1.SubscriptionService/CreateSubscription', { subscription });
  await client.publish(
    ['retried', 'dropped', `dead ${markup}`].map((key) => ({
      grain: `probe/${key}`,
      type: 'Announce',
      json: { value: 1 },
    })),
  );
}

export async function seed(client: Client) {
  const rated = (user: string, product: string) => ({
    grain: `user/${user}`,
    type: 'Rated',
    json: { product, halfStars: 10 },
  });
  await client.publish([
    ...['alien', 'solaris', markup].map((product) => rated('ada', product)),
    rated('ben', 'alien'),
    { grain: `probe/${markup}`, type: 'Append', json: { value: '9007199254740993' } },
    { grain: `probe/${markup}`, type: 'Append', json: { value: maxUint64, to: 'receiver', amount: 5 } },
  ]);
  await seedDeadLetters(client);
  await seedMessaging(client);
  await seedFraud(client);
}
