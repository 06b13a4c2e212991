import type { Page } from '@playwright/test';
import { arrange, periodStart } from '../src/views/apps/daily';
import { button, expect, expectPresentable, panel, test as base } from './fixtures';
import { Client, start } from './granary';
import { markup } from './seed';

const file = `app: shop
edition: 2
events:
  order:
    fields: {id: string, at: time, card: string, value: double, currency: string}
    id: id
    time: at
labels:
  fraud: {of: order, otherwise: false, after: 1h}
entities:
  card: {key: card, features: {orders: {count: order, over: 1h}}}
models:
  risk: {learn: fraud}
decide:
  order:
    amount: value
    rules:
      - {name: large, when: value > 950, then: decline}
      - {name: likely, when: risk >= 0.6, then: review}
`;

/** What the console opens on depends on all apps, so these tests have a node of their own. */
const test = base.extend<object, { node: Client }>({
  node: [
    // eslint-disable-next-line no-empty-pattern -- Playwright reads a fixture's dependencies from the pattern
    async ({}, use) => {
      const { listen, stop } = await start<{ listen: string }>('dev', '--listen', '127.0.0.1:0');
      await use(new Client(`http://${listen}`));
      await stop();
    },
    { scope: 'worker' },
  ],
  baseURL: ({ node }, use) => use(`${node.origin}/ui/`),
});
test.describe.configure({ mode: 'serial' });

const apply = (node: Client, source: string) => node.call('app.v1.AppService/ApplyApp', { source });
const row = (page: Page, text: string | RegExp) => panel(page, 'Backtest').getByRole('row').filter({ hasText: text });

/** Sends ten days of 100 orders, each with the values 10 to 1,000. Those above 850 are fraud, and 1,000 is in yen. */
async function sendOrders(node: Client) {
  const send = (event: string, events: object[]) =>
    node.call('app.v1.AppService/SendEvents', {
      app: 'shop',
      event,
      events: events.map((e) => JSON.stringify(e)),
      waitAll: true,
    });
  const today = Math.floor(Date.now() / 86_400_000);
  for (let day = 10; day > 0; day--) {
    const orders = Array.from({ length: 100 }, (_, i) => ({
      id: `${markup}/${day}/${i}`,
      at: (today - day) * 86_400 + i * 600,
      card: `c${i}`,
      value: 10 * (i + 1),
      currency: i === 99 ? 'JPY' : i === 0 ? '<b>x</b>' : 'EUR',
    }));
    await send('order', orders);
    await send(
      'fraud_label',
      orders.filter((o) => o.value > 850).map(({ id, at }) => ({ id, at: at + 60 })),
    );
  }
}

test('the period of a backtest ends with the newest decision', () => {
  const days = [
    { day: '2018-09-30', event: 'imported', outcomes: [] },
    { day: '2026-03-10', event: 'live', outcomes: [] },
  ];
  const now = Date.parse('2026-03-10T08:00:00Z');
  expect(periodStart(days, 'imported', 7, now)).toBe('2018-09-24T00:00:00.000Z');
  expect(periodStart(days, 'live', 1, now)).toBe('2026-03-09T08:00:00.000Z');
  expect(periodStart(days, 'undecided', 7, now)).toBe('2026-03-03T08:00:00.000Z');
});

test('days without decisions count as zero, and old history stays visible', () => {
  const day = (day: string, count: string) => ({
    day,
    event: 'e',
    outcomes: [{ outcome: 'approve', hits: { count } }],
  });
  const stats = [day('2020-01-01', '5'), day('2020-01-03', '7')];
  const totals = (length: number, now: string) => arrange(stats, length, Date.parse(now)).days.map((d) => d.total);
  expect(totals(7, '2020-01-04T12:00Z')).toEqual([5, 0, 7, 0]);
  expect(totals(7, '2026-01-01')).toEqual([5, 0, 7]);
  expect(arrange(stats, 2, Date.parse('2020-01-03')).total).toBe(7);
});

test('the console opens on the cluster, and with an app on outcomes that survive an edit', async ({ page, node }) => {
  await page.goto('./');
  await expect(page).toHaveURL(/ui\/cluster$/);
  await apply(node, file);
  await page.getByRole('link', { name: 'Granary', exact: true }).click();
  await expect(page.getByText('No decision of shop has been counted')).toBeVisible();

  await sendOrders(node);
  await apply(node, file.replace('950', '940'));
  await page.goto('./');
  await expect(page).toHaveURL(/ui\/outcomes$/);
  const daily = panel(page, 'Daily outcomes of order');
  await expect(daily).toContainText('1,000 decisions by all versions');
  await expect(daily).toContainText(/decline\s*50\s*5%\s*50 labelled fraud/);
  await daily.getByText('Each day').click();
  await expect(daily.getByRole('row')).toHaveCount(12);
  await expect(daily.getByRole('row').nth(1)).toContainText('version 2 applied');
  await expectPresentable(page, 'outcomes');
  await page.getByLabel('Period').selectOption('7');
  await expect(daily).toContainText('600 decisions');

  await page.goto('./?shard=1');
  await expect(page).toHaveURL(/ui\/cluster\?shard=1$/);
});

test('model quality shows the models of apps first', async ({ page }) => {
  await page.goto('model');
  await expect(panel(page, 'Model risk on order')).toContainText('trained');
  await expect(page.getByText('Frauds in sample')).toHaveCount(0);
  await expectPresentable(page, 'model-app');
  await page.getByLabel('Models of').selectOption('account');
  await expect(page.getByText('Frauds in sample')).toBeVisible();
});

test('a backtest separates the edit from other causes, and shows money', async ({ page }) => {
  const backtest = async (source: string) => {
    await page.getByRole('textbox', { name: 'File in YAML' }).fill(source);
    await expect(button(page, 'Apply…')).toBeEnabled();
    await button(page, 'Run backtest').click();
  };
  await page.goto('app?name=shop&tab=edit');
  const active = file.replace('950', '940');
  await backtest(active.replace('value > 940', 'value > 840'));
  await expect(panel(page, 'Backtest')).toContainText('The edit changes 70 live outcomes'); // of the last 7 days

  await panel(page, 'Backtest').getByRole('combobox', { name: 'Period' }).selectOption('All events');
  await backtest(`${active}      - {name: trial, when: value > 10, then: decline, shadow: true}\n`);
  await expect(panel(page, 'Backtest')).toContainText('The edit changes no live outcome');
  await expect(panel(page, 'Backtest')).toContainText('version 2 changes 10 live outcomes from those at the time');
  await expect(row(page, 'The rule large was changed').first()).toContainText('→ decline');

  await backtest(active.replace('value > 940', 'value > 840'));
  await expect(panel(page, 'Backtest')).toContainText('The edit changes 100 live outcomes');
  await expect(row(page, /This file.*EUR/)).toHaveText(/129,500\sEUR\s*0\sEUR\s*8,500\sEUR/);
  await expect(row(page, /This file.*JPY/)).toContainText(/10,000\sJPY/);
  await expect(row(page, /This file.*<B>X<\/B>/)).toBeVisible();
  await expect(row(page, /0.6\s*review/)).toHaveText(/EUR \+ [\d,.]+\sJPY/);

  const priced = `${active}    costs: {fee: 15, margin: 0.3, review: 2}\n`.replace('after: 1h', 'after: 2d');
  await backtest(priced.replace('value > 940', 'value > 840').replace('then: review', 'then: decline'));
  await expect(panel(page, 'Backtest')).toContainText(/The edit (gains|loses) about [\d,.]+ EUR per month/);
  await expect(page.getByRole('img', { name: 'Net cost per month by the threshold of likely' })).toBeVisible();
  await expect(panel(page, 'Backtest')).toContainText('~ marks an estimate');
  await expect(row(page, /This file.*EUR/)).toContainText(/~[\d,.]+\sEUR/);
  await expectPresentable(page, 'backtest');

  await row(page, 'approve → decline').first().getByRole('link').first().click();
  await expect(page).toHaveURL(/ui\/decision\?/);
  await expect(page.getByRole('heading', { level: 1 })).toContainText(`${markup}/10/84`);
  await expect(page.getByRole('main')).toContainText('approve');
});
