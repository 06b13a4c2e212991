import type { Page } from '@playwright/test';
import { button, expect, expectAccessible, expectPresentable, panel, screenshot, test, url } from './fixtures';
import { markup } from './seed';

const rows = (page: Page) => panel(page, 'Cases').locator('tbody tr');
const decision = (page: Page) => panel(page, 'Decision');

test('a charge arrives in the queue, is explained, and is marked', async ({ page, demo }) => {
  await page.goto(url('review', { key: 'stolen' }));
  await expect(panel(page, 'Cases')).toContainText('No case matches');
  await demo.client.publish(
    [1000, 1100, 900, 1000, 1200, 950, 500_000].map((amountCents, i) => ({
      grain: 'account/stolen',
      type: 'Charged',
      json: { transactionId: `stolen-${i}`, merchant: 'kiosk', amountCents, currency: 'JPY' },
    })),
  );
  await expect(rows(page).filter({ hasText: '500,000 JPY' })).toBeVisible();

  await page.goto(url('alerts', { account: 'stolen', transaction: 'stolen-6', at: '2026-01-01T00:00:00Z' }));
  await expect(
    decision(page)
      .getByRole('row', { name: /^amount_/ })
      .first(),
  ).toContainText('+');
  await expect(panel(page, 'Features at the decision')).toContainText('500,000');
  await expect(panel(page, 'Latest payments').locator('tbody tr')).toHaveCount(7);

  // A real degraded decision needs an outage of the scorer's shard alone.
  await page.route('**/GetCase', async (route) => {
    const json = await (await route.fetch()).json();
    await route.fulfill({ json: { ...json, decision: { ...json.decision, unavailable: ['granary.scorer/0'] } } });
  });
  await expect(decision(page)).toContainText('granary.scorer/0 could not be read in time');
  await page.unrouteAll({ behavior: 'wait' });

  const observed = async () => Number((await demo.client.query('granary.monitor/fraud', 'Status')).count);
  const before = await observed();
  await button(page, 'Mark as fraud').click();
  await expect(decision(page)).toContainText(/fraud\s*by anonymous/);
  expect(await demo.client.state('account/stolen')).toHaveProperty('fraudCount', '1');
  await expect.poll(observed).toBeGreaterThan(before); // the label reached the model

  await button(page, 'Mark as genuine').click();
  await expect(decision(page)).toContainText(/genuine\s*by anonymous/);
  expect(await demo.client.state('account/stolen')).not.toHaveProperty('fraudCount');

  await page.getByRole('link', { name: 'Model quality' }).click();
  await expect(panel(page, 'Quality on confirmed frauds')).toContainText(`${await observed()} frauds`);
});

const source = `
app: desk
events:
  payment: {fields: {id: string, at: time, card: string, device: string, cents: int}, id: id, time: at}
entities:
  card: {key: card, features: {tries: {count: payment, over: 1d}}}
  device: {key: device, features: {cards: {distinct: payment.card, over: 1d}}}
labels: {fraud: {of: payment}}
decide:
  payment:
    entity: card
    rules:
      - {name: huge, when: cents >= 100000, then: decline}
      - {name: large, when: cents >= 1000, then: review}`;

test('two reviewers work the cases of an app by keyboard', async ({ page, context, demo }) => {
  await demo.client.call('app.v1.AppService/ApplyApp', { source });
  const send = (event: string, events: object[]) =>
    demo.client.call('app.v1.AppService/SendEvents', {
      app: 'desk',
      event,
      events: events.map((e) => JSON.stringify(e)),
      waitAll: true,
    });
  const payment = (i: number, card: string, device: string, cents: number) => ({
    id: `p-${i}`,
    at: 1_700_000_000 - i,
    ...{ card, device, cents, note: markup },
  });
  await send('payment', [
    payment(0, markup, 'laptop', 250_000),
    payment(1, 'bob', 'laptop', 2000),
    ...Array.from({ length: 53 }, (_, i) => payment(i + 2, `card-${i}`, `phone-${i}`, 1500)),
    payment(99, 'approved', 'laptop', 5),
  ]);
  const queue = url('review', { source: 'app/desk' });
  const other = await context.newPage();
  await other.goto(`${queue}&state=any`);
  await page.goto(queue);
  await expect(rows(page)).toHaveCount(50);

  await page.keyboard.press('j');
  await expect(decision(page)).toContainText('cents >= 100000');
  await expect(panel(page, 'Event')).toContainText(markup);
  const entities = panel(page, 'Neighbourhood');
  await expect(entities.getByRole('link', { name: 'approved' })).toHaveAttribute(
    'href',
    'entity?app=desk&entity=card&key=approved',
  );
  await expect(entities.getByRole('link', { name: '1 other case' })).toBeVisible();
  await expectAccessible(page);
  await screenshot(page, 'queue-app');

  await page.keyboard.press('g');
  await expect(decision(page)).toContainText('p-1 at');
  await page.keyboard.press('k');
  await expect(decision(page)).toContainText(/genuine\s*by anonymous/);
  await page.keyboard.press('f');
  await expect(decision(page)).toContainText('p-1 at');
  await expect(rows(other).first()).toContainText('fraud');
  await send('fraud_label', [{ id: 'p-1', value: false }]);
  await expect(decision(page)).toContainText(/genuine\s*by a label/);
  await page.keyboard.press('j');
  await expect(decision(page)).toContainText('p-2 at');

  await rows(other).last().getByRole('link').click();
  await expect(decision(other)).toContainText('p-49 at');
  await other.keyboard.press('j');
  await expect(decision(other)).toContainText('p-50 at');
  await expect(rows(other)).toHaveCount(5);

  await page.getByLabel('Key or id').pressSequentially('fg'); // these keys must not mark
  await page.getByLabel('Key or id').fill('laptop');
  await page.getByLabel('State').selectOption('any');
  await expect(rows(page)).toHaveText([/fraud$/, /genuine$/]);
  await expect(decision(page).locator('.badge').first()).toHaveText('open');
  await page.getByLabel('Outcome').fill('decline');
  await expect(rows(page)).toHaveCount(1);
  await page.setViewportSize({ width: 390, height: 800 });
  await page.goto(page.url().replace(/&?case=[^&]*/, ''));
  await expect(rows(page)).toHaveCount(1);
  await expect(rows(page).getByText('decline')).toBeInViewport({ ratio: 1 });
  await screenshot(page, 'queue-list-narrow');
});

test('a reviewer sorts the whole queue and marks several cases with a note', async ({
  page,
  demo,
  expectedFailures,
}) => {
  const options = 'show: [device, card.tries]\n    rules:\n      - {name: odd, when: cents % 2 == 1, points: 3}';
  await demo.client.call('app.v1.AppService/ApplyApp', {
    source: source.replace('desk', 'held').replace('rules:', options),
  });
  await demo.client.call('messaging.v1.SubscriptionService/CreateSubscription', {
    subscription: { name: 'held', stream: 'app.labels/held' },
  });
  // The largest amounts are the oldest, so they are not on the first page.
  const events = Array.from({ length: 60 }, (_, i) =>
    JSON.stringify({ id: `p-${i}`, at: 1_700_000_000 - i, card: `card-${i}`, device: markup, cents: 1000 + i }),
  );
  await demo.client.call('app.v1.AppService/SendEvents', { app: 'held', event: 'payment', events, waitAll: true });
  const [cases, links] = [panel(page, 'Cases'), rows(page).getByRole('link')];
  await page.goto(url('review', { source: 'app/held' }));
  await expect(cases).toContainText(/60 cases in total\s*617.70 · 90 points/);
  await expect(links.first()).toHaveText('card-0');
  await expect(rows(page).nth(1)).toContainText(`device ${markup}`);

  await cases.getByRole('link', { name: 'Points' }).click();
  await expect(links.first()).toHaveText('card-1');
  await cases.getByRole('link', { name: 'Event time' }).click();
  await cases.getByRole('link', { name: 'Event time' }).click();
  await expect(cases.getByRole('columnheader', { name: 'Event time' })).toHaveAttribute('aria-sort', 'ascending');
  await expect(links.first()).toHaveText('card-59');
  await cases.getByRole('link', { name: 'Amount' }).click();
  await button(page, 'Next').click();
  await expect(links).toHaveText(Array.from({ length: 10 }, (_, i) => `card-${9 - i}`));
  await page.getByLabel('Select all cases on this page').check();
  await expect(button(page, 'Mark 10 as fraud')).toBeVisible();
  await button(page, 'Previous').click();
  await expect(links.first()).toHaveText('card-59');

  await page.keyboard.press('j');
  await expect(decision(page)).toContainText('p-59 at');
  await page.keyboard.press('x');
  await page.getByLabel('Note').fill(markup);
  await page.getByLabel('Select p-58').check();
  await page.getByLabel('Select p-56').check();
  await expectPresentable(page, 'queue-several');

  expectedFailures.push(/400 .*MarkCase/);
  const refusal = { status: 400, json: { code: 'failed_precondition', message: 'refused once' } };
  await page.route('**/MarkCase', (route) => route.fulfill(refusal), { times: 1 });
  await page.keyboard.press('g');
  await expect(page.getByRole('alert')).toContainText('Marked 2 cases as genuine. The others stay selected: refused');
  await button(page, 'Mark 1 as genuine').click();
  await expect(cases).toContainText(/57 cases in total\s*585.97/);
  await expect(decision(page)).toContainText(`Note ${markup}`);
  await expect(page.getByLabel('Note')).toHaveValue('');
  await screenshot(page, 'queue-note');
  await page.getByLabel('Select all cases on this page').check();
  await expect(page.getByLabel('Select p-57')).toBeChecked();
  await expect(page.getByLabel('Select p-58')).not.toBeChecked(); // it keeps its verdict

  const verdicts: string[] = [];
  await expect(async () => {
    const { messages = [] } = await demo.client.call('messaging.v1.SubscriptionService/Pull', {
      subscription: 'held',
      json: true,
    });
    for (const { json } of messages) verdicts.push(`${json.id} ${json.value} ${json.note}`);
    expect(verdicts.sort()).toEqual([56, 58, 59].map((i) => `p-${i} false ${markup}`));
  }).toPass({ timeout: 60_000 });
});

test('a failed payment leaves the queue, and a reviewer dismisses another by its timeline', async ({ page, demo }) => {
  await demo.client.call('app.v1.AppService/ApplyApp', {
    source: source
      .replace('desk', 'acquirer')
      .replace('cents: int}', 'cents: int, currency: string}')
      .replace('entities:', '  refund: {fields: {id: string, payment: string, cents: int}, id: id}\nentities:')
      .replace(
        '{fraud: {of: payment}}',
        `{failed: {of: payment}, refunded: {of: payment, by: refund.payment, amount: refund.cents},
  fraud: {of: payment, otherwise: false, unless: failed}}`,
      ),
  });
  const send = (event: string, ...events: object[]) =>
    demo.client.call('app.v1.AppService/SendEvents', {
      app: 'acquirer',
      event,
      events: events.map((e) => JSON.stringify(e)),
      waitAll: true,
    });
  await send('payment', ...['a', 'b'].map((id) => ({ id, card: `card-${id}`, cents: 9000, currency: 'eur' })));
  await page.goto(url('review', { source: 'app/acquirer' }));
  await expect(rows(page)).toHaveCount(2);
  await send('failed_label', { id: 'a' }, { id: 'b', value: false });
  await send('refund', { id: 'r', payment: 'b', cents: 2550 });
  await expect(rows(page)).toHaveText([/card-b/]);

  await page.keyboard.press('j');
  const timeline = panel(page, 'Timeline').locator('tbody tr');
  await expect(timeline).toHaveText([/payment: review\s*90.00 EUR/, /not failed/, /refunded\s*25.50 EUR/]);
  await expectPresentable(page, 'queue-timeline');
  await page.keyboard.press('d');
  await expect(decision(page)).toContainText(/dismissed\s*by anonymous/);
  await expect(timeline.nth(3)).toContainText('Dismissed by anonymous');

  await page.getByLabel('State').selectOption('failed');
  await rows(page).getByRole('link', { name: 'card-a' }).click();
  await expect(decision(page)).toContainText('The payment has failed');
  await expect(timeline).toHaveText([/payment: review/, /\d\s*failed/]);
  await screenshot(page, 'queue-failed');

  await page.goto(url('decision', { app: 'acquirer', event: 'payment', id: 'a' }));
  await expect(button(page, 'Mark as genuine')).toBeVisible();
  await expect(button(page, 'Dismiss')).toHaveCount(0);

  await send('payment', { id: 'c', card: 'card-c', cents: 9000, currency: 'eur' });
  await page.goto(url('decision', { app: 'acquirer', event: 'payment', id: 'c' }));
  await button(page, 'Dismiss').click();
  await expect(decision(page)).toContainText(/dismissed\s*by anonymous/);
  await screenshot(page, 'decision-dismissed');
});

test('a selection overturns no label, also if the list is stale', async ({ page, demo, expectedFailures }) => {
  expectedFailures.push(/400 .*MarkCase/);
  await demo.client.call('app.v1.AppService/ApplyApp', { source: source.replace('desk', 'busy') });
  const send = (event: string, ...events: object[]) =>
    demo.client.call('app.v1.AppService/SendEvents', {
      app: 'busy',
      event,
      events: events.map((e) => JSON.stringify(e)),
      waitAll: true,
    });
  await send('payment', ...['a', 'b', 'c', 'd'].map((id) => ({ id, card: `card-${id}`, device: id, cents: 1000 })));
  const box = (name: string) => page.getByLabel(`Select ${name}`, { exact: true });
  await page.goto(url('review', { source: 'app/busy' }));
  await expect(rows(page)).toHaveCount(4);
  await rows(page).getByRole('link', { name: 'card-d' }).click();
  await expect(decision(page)).toContainText('d at');

  await box('a').check();
  await send('fraud_label', { id: 'a' });
  await expect(rows(page).filter({ hasText: 'card-a' })).toHaveText(/fraud$/);
  await button(page, 'Mark 1 as genuine').click();
  await expect(page.getByRole('alert')).toContainText('A label has marked a as fraud. Your verdict was not stored.');
  await box('a').uncheck();

  await send('fraud_label', { id: 'b' });
  await expect(rows(page)).toHaveCount(3);
  await box('c').check();
  await page.route('**/ListCases', () => {}); // the list stays stale from here on
  await button(page, 'Mark 1 as genuine').click();
  await expect(box('c')).not.toBeChecked();
  await box('all cases on this page').check();
  await expect(box('d')).toBeChecked();
  await expect(box('c')).not.toBeChecked();

  await box('d').uncheck();
  await button(page, 'Mark as fraud').click();
  await expect(page.getByText('Marked d as fraud.')).toBeAttached();
});
