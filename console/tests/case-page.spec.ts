import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import { markup } from './seed';
import { send } from './seed-app';

/** The definition of each of a card's features, and how it reads after the payments below. */
const features = {
  'count: payment, over: 30d': '3 payments on this card in 30 days',
  'count: payment, over: 90m': '0 payments on this card in 90 minutes',
  'count: payment.zip': '1 payment with a value for zip on this card',
  'count: payment, where: cents > 1000': '2 payments on this card (where cents > 1000)',
  'count: payment, outcome: [decline, review]': '1 payment with the outcome decline or review on this card',
  'count: payment, rule: large': '1 payment that matched the rule large on this card',
  'distinct: payment.country': '2 different countries on this card',
  'distinct: payment.tags': '2 different tags on this card',
  'count: payment.tags': '2 tags in payments on this card',
  'max: payment.lines.cents': 'Largest amount of lines in payments on this card: 15.00',
  'sum: payment.lines.gift': '1 line in payments with gift on this card',
  'distinct: refund.country': '0 different countries among refunds on this card',
  'sum: payment.cents': 'Total amount of payments on this card: 60.00',
  'sum: payment.chip': '1 payment with chip on this card',
  'avg: payment.cents': 'Average amount of payments on this card: 20.00',
  'avg: payment.cents, over: 1h': 'Average amount of payments on this card in 1 hour: none',
  'avg: payment.chip': 'Share of payments with chip on this card: 50%',
  'min: payment.cents': 'Smallest amount of payments on this card: 10.00',
  'max: payment.cents': 'Largest amount of payments on this card: 30.00',
  'stddev: payment.cents': 'Standard deviation of the amount of payments on this card: 10.00',
  'quantile: payment.cents, q: 0.5': 'Median amount of payments on this card: 20.00',
  'quantile: payment.cents, q: 0.9': '90% quantile of the amount of payments on this card: 28.00',
  'top: payment.country': 'Most frequent country on this card: SE',
  'first: payment.zip': 'First zip on this card: 90210',
  'last: payment.country, n: 2': `Last countries on this card: ${markup}, SE`,
  'together: payment.card, by: device, n: 3': "Cards most often in the same device's payments on this card",
  'since_first: payment': 'First payment on this card: 28 days 1 hour earlier',
  'since_last: payment': 'Last payment on this card: 2 hours earlier',
  'count: fraud': '1 payment labelled fraud on this card',
  'rate: fraud, over: 30d':
    'Share of payments labelled fraud on this card in 30 days, not counting stopped ones that had no label: 33.3%',
  'streak: fraud, over: 30d': '1 payment labelled fraud in the latest streak on this card in 30 days',
  'since_streak: fraud, over: 30d': 'streak of payments labelled fraud on this card in 30 days: 28 days 1 hour earlier',
  'clean: fraud, over: 30d': '0 payments on this card in 30 days since the last one labelled fraud',
  'count: payment, unless: voided': '2 payments not labelled voided on this card',
  'sum: returned.amount': 'Total returned amount of payments on this card: 2.50',
  'max: payment.device.cards': 'Largest device cards of payments on this card: 1',
};

const source = (app: string) => `app: ${app}
events:
  payment:
    fields: {id: string, at: time, card: string, device: string, payer: string, payee: string, cents: int,
      country: string, zip: int, chip: bool, tags: [string], lines: [{cents: int, gift: bool}]}
    id: id
    time: at
  refund: {fields: {id: string, card: string, country: string, payment: string, cents: int}, id: id}
labels:
  fraud: {of: payment, otherwise: false}
  voided: {of: payment}
  returned: {of: payment, by: refund.payment, amount: refund.cents}
entities:
  card:
    key: card
    features: {${Object.keys(features).map((definition, i) => `f${i}: {${definition}}`)}}
  device:
    key: device
    features:
      cards: {distinct: payment.card, over: 30d}
      age: {since_first: payment}
      idle: {since_last: payment}
  account:
    roles: {sender: payer, receiver: payee}
    features:
      sent: {count: payment, as: sender}
derive:
  shared_device: device.cards > 1
  in_use: device.age - device.idle
decide:
  payment:
    entity: card
    show: [device.age]
    rules:
      - {name: large, when: cents >= 3000, then: review}
`;

const now = Math.floor(Date.now() / 1000);
const device = `d/${markup}`;
const payment = (id: string, ago: number, more: object) => ({ id, at: now - ago, card: markup, device, ...more });

test('a case reads as sentences of the version that decided', async ({ page, secured: { client }, signIn }) => {
  const app = 'sentences';
  await client.call('app.v1.AppService/ApplyApp', { source: source(app) });
  await send(client, app, 'payment', [
    payment('a', 2_426_162, { cents: 1000, country: 'SE', zip: 90210, chip: true, tags: ['x', 'y'], payer: 'ann' }),
    payment('b', 9000, {
      cents: 2000,
      country: 'SE',
      chip: false,
      lines: [{ cents: 500, gift: true }, { cents: 1500 }],
    }),
    payment('c', 7200, { cents: 3000, country: markup }),
    ...Array.from({ length: 6 }, (_, i) => payment(`other-${i}`, 86_400, { cents: 1, card: `card-${i}` })),
  ]);
  await send(client, app, 'fraud_label', [{ id: 'a', at: now - 60 }]);
  await send(client, app, 'voided_label', [{ id: 'b', at: now - 60 }]);
  await send(client, app, 'refund', [{ id: 'r', payment: 'a', cents: 250 }]);
  await send(client, app, 'payment', [payment('d', 0, { cents: 5000, payer: 'ann' })]);
  const changed = source(app).replace('distinct: payment.card, over: 30d', 'count: payment, over: 1h');
  await client.call('app.v1.AppService/ApplyApp', { source: changed });
  await expect
    .poll(() => client.call('app.v1.AppService/GetApp', { app }))
    .toMatchObject({ app: { active: { number: 2 } } });

  await signIn(`analyst:app/${app}`);
  await page.goto(url('review', { source: `app/${app}`, key: 'd' }));
  await expect(panel(page, 'Cases')).toContainText(/1 case in total.*device.age\s*28 days 1 hour/s);
  await page.keyboard.press('j');
  const group = (name: string) => panel(page, 'Features at the decision').getByRole('group', { name });
  await expect(group('Card').getByRole('listitem')).toContainText(Object.values(features));
  await expect(group('Device').getByRole('heading')).toHaveText(`Device ${device}`);
  await expect(group('Device')).toContainText('7 different cards on this device in 30 days');
  await expect(group('Sender')).toContainText('1 payment on this account as sender');
  await expect(group('Receiver')).toContainText('The event has no receiver.');
  await expect(group('Derived values').getByRole('listitem')).toContainText([
    'Shared device: yes shared_device = device.cards > 1',
    'In use: 27 days 23 hours',
  ]);
  await expect(page.getByRole('main')).toContainText('1 fraud in 4 events'); // pairs are not events
  await expectPresentable(page, 'case-sentences');

  let marks = 0;
  page.on('request', (request) => request.url().endsWith('/MarkCase') && marks++);
  await button(page, 'Block sender ann').click();
  await button(page, 'Cancel').press('f'); // the queue's shortcuts are off in a dialog
  await button(page, 'Block').click();
  await expect(button(page, 'Unlist sender ann')).toBeVisible();
  expect(marks).toBe(0);

  await page.goto(url('entity', { app, entity: 'card', key: markup }));
  await expect(page.getByRole('list', { name: 'Labels' })).toHaveText(['voided', /^fraud\s*returned\s*2.50$/]);
  await expectPresentable(page, 'entity-adjusted');
});

test('an analyst marks an approved decision and blocks its device', async ({ page, secured: { client }, signIn }) => {
  const app = 'verdicts';
  const open = (id: string) => page.goto(url('decision', { app, event: 'payment', id }));
  await client.call('app.v1.AppService/ApplyApp', { source: source(app) });
  await send(client, app, 'payment', [payment(markup, 60, { cents: 5 })]);
  await signIn(`analyst:app/${app}`);
  await open(markup);
  await button(page, 'Mark as genuine').click();
  await expect(panel(page, 'Labels')).toContainText(/fraud\s*false/);
  await button(page, 'Mark as fraud').click();
  await expect(panel(page, 'Labels')).toContainText(/fraud\s*true/);
  await button(page, `Block device ${device}`).click();
  await button(page, 'Block').click();
  await expect(panel(page, 'Keys')).toContainText('blocked');
  await expectPresentable(page, 'decision-marked');

  await send(client, app, 'payment', [payment('next', 0, { card: 'other', cents: 5 })]);
  await open('next');
  await expect(panel(page, 'Decision')).toContainText('The block list of device');
  await page.getByLabel('Note').fill(markup);
  await button(page, 'Mark as fraud').click();
  await expect(panel(page, 'Decision')).toContainText('by key:analyst');
  await expect(panel(page, 'Decision')).toContainText(markup);

  await signIn(`read:app/${app}`);
  await open('next');
  const changes = page.getByRole('button', { name: /^(Mark|Block|Unlist)/ });
  await expect(panel(page, 'Keys')).toContainText('blocked');
  await expect(changes).toHaveCount(0);
  await page.getByRole('link', { name: 'Find in the review queue' }).click();
  await expect(panel(page, 'Cases')).toContainText('other');
  await expect(panel(page, 'Keys')).toContainText('blocked');
  await expect(changes).toHaveCount(0);
});
