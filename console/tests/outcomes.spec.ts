import type { Locator, Page } from '@playwright/test';
import { arrange, latestDates, periodStart } from '../src/views/apps/daily';
import { amountOf } from '../src/views/outcomes/amount';
import { defaultPeriod } from '../src/views/outcomes/period';
import { button, expect, expectPresentable, panel, screenshot, test as base } from './fixtures';
import { Client, start } from './granary';
import { markup } from './seed';
import { send } from './seed-app';

const file = `app: shop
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

/** Compares the cells of a table with lines such as "a | b". */
function expectRows(table: Locator, lines: string[]) {
  return expect(table.getByRole('cell')).toHaveText(lines.flatMap((line) => line.split(' | ')));
}

/** Sends ten days of 100 orders, each with the values 10 to 1,000. Those above 850 are fraud, and 1,000 is in yen. */
async function sendOrders(node: Client) {
  const today = Math.floor(Date.now() / 86_400_000);
  for (let day = 10; day > 0; day--) {
    const orders = Array.from({ length: 100 }, (_, i) => ({
      id: `${markup}/${day}/${i}`,
      at: (today - day) * 86_400 + i * 600,
      card: `c${i}`,
      value: 10 * (i + 1),
      currency: i === 99 ? 'JPY' : i === 0 ? '<b>x</b>' : 'EUR',
    }));
    await send(node, 'shop', 'order', orders);
    await send(
      node,
      'shop',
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
  const latest = (length: number, now: number) => arrange(stats, latestDates(stats, length, now), now);
  const totals = (length: number, now: string) => latest(length, Date.parse(now)).days.map((d) => d.total);
  expect(totals(7, '2020-01-04T12:00Z')).toEqual([5, 0, 7, 0]);
  expect(totals(7, '2026-01-01')).toEqual([5, 0, 7]);
  expect(latest(2, Date.parse('2020-01-03')).total).toBe(7);
});

test('the console opens on the apps, and with an app on outcomes that survive an edit', async ({ page, node }) => {
  await page.goto('./');
  await expect(page.getByText('There are no apps yet. Choose New app')).toBeVisible();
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
  const rate = panel(page, 'Rate of fraud in order');
  await expect(rate).toContainText(/Left out: stopped\s*50\s*50 labelled fraud/);
  const euros = panel(page, 'Money of order').getByRole('row', { name: 'EUR' });
  await expect(euros).toContainText(/980\s*494,900.00 EUR\s*39,000.00 EUR\s*455,900.00 EUR\s*90,500.00 EUR/);
  await expectPresentable(page, 'outcomes');
  await page.getByLabel('Period').selectOption('7');
  await expect(daily).toContainText('600 decisions');
  await expect(euros).toContainText(/588\s*296,940.00 EUR/);
  await page.getByLabel('Group by').selectOption('card');
  await expect(panel(page, 'Breakdown of order')).toContainText('Only the first 50 values are shown');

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
  await expect(page.getByRole('list', { name: 'Doubts' })).toContainText('the truth is estimated');
  await expect(page.getByRole('img', { name: 'Net cost per month by the threshold of likely' })).toBeVisible();
  await expect(panel(page, 'Backtest')).toContainText('~ marks an estimate');
  await expect(row(page, /This file.*EUR/)).toContainText(/~[\d,.]+\sEUR/);
  await expectPresentable(page, 'backtest');

  await row(page, 'approve → decline').first().getByRole('link').first().click();
  await expect(page).toHaveURL(/ui\/decision\?/);
  await expect(page.getByRole('heading', { level: 1 })).toContainText(`${markup}/10/84`);
  await expect(page.getByRole('main')).toContainText('approve');
});

test('an amount has the currency of its name, of the event, or of its conversion', () => {
  const fields = [
    { name: 'price', type: 'TYPE_STRING' },
    { name: 'TX_AMOUNT', type: 'TYPE_DOUBLE' },
    { name: 'ccy', type: 'TYPE_STRING' },
  ];
  const derived = [
    { name: 'rate', expression: 'lists.rates[ccy].eur' },
    { name: 'base', expression: 'TX_AMOUNT * rate' },
    { name: 'net', expression: 'card.ccy == "ccy" ? 0.0 : TX_AMOUNT' },
  ];
  const of = (amount?: string) =>
    amountOf({ events: [{ name: 'e', fields }], derived, decide: [{ name: 'e', amount }] }, 'e');
  expect(of()).toEqual({ name: 'TX_AMOUNT', fixedCurrency: '', currencyField: 'ccy' });
  expect(of('minorJpy')).toEqual({ name: 'minorJpy', fixedCurrency: 'JPY' });
  expect(of('base')).toEqual({ name: 'base', fixedCurrency: '' });
  expect(of('net')?.currencyField).toBe('ccy');
  expect(of('all_cents')?.currencyField).toBe('ccy');
});

// The fields stopped and event_time take the names of built-in columns.
const till = `app: till
events:
  payment:
    fields: {id: string, at: time, card: string, shop: string, cents: int, currency: string, stopped: bool, event_time: int}
    id: id
    time: at
entities:
  card: {key: card, features: {payments: {count: payment}}}
decide:
  payment: {rules: [{name: large, when: has(cents) && cents > 100000, then: decline}]}
labels:
  failed: {of: payment}
  fraud: {of: payment, otherwise: false, after: 7d, unless: failed}
`;

async function sendPayments(node: Client) {
  const [old, young] = ['2024-03-05T10:00:00Z', '2024-03-21T23:59:59Z'];
  const payments = [
    { at: old, shop: 'tea', cents: 1000, currency: 'EUR' },
    { at: old, shop: 'tea', cents: 2050, currency: 'eur' },
    { at: old, shop: markup, cents: 950, currency: 'EUR', labels: ['fraud'] },
    { at: old, shop: markup, cents: 500_000, currency: 'EUR', labels: ['fraud'] },
    { at: old, shop: 'tea', cents: 700, currency: 'EUR', labels: ['failed'] },
    { at: old, shop: 'tea', cents: 300, currency: 'EUR', labels: ['failed', 'fraud'] },
    { at: old, shop: 'tea', cents: 1500, currency: 'JPY', labels: ['fraud'] },
    { at: old, shop: 'tea', cents: 1250, currency: 'KWD' },
    { at: young, shop: 'tea', cents: 4000, currency: 'EUR', labels: ['fraud'] },
    { at: young, shop: 'tea', cents: 500, currency: 'JPY' },
    { at: young, shop: 'tea', currency: "'" },
    { at: young, cents: 100 },
  ].map((payment, i) => ({ id: `p${i}`, card: `c${i}`, ...payment }));
  await send(node, 'till', 'payment', payments);
  for (const label of ['failed', 'fraud']) {
    const ids = payments.filter((p) => p.labels?.includes(label)).map(({ id }) => ({ id }));
    await send(node, 'till', `${label}_label`, ids);
  }
}

test('money and fraud rates separate currencies, and stopped, failed and young payments', async ({ page, node }) => {
  await apply(node, till);
  await sendPayments(node);
  await page.goto('outcomes?app=till');
  const [rate, money, breakdown] = ['Rate of fraud in', 'Money of', 'Breakdown of'].map((t) =>
    panel(page, `${t} payment`),
  );

  await expect(rate.getByRole('definition')).toHaveText([
    '40% 2 of 5 that passed',
    '25% 1 of 4 that passed',
    '33.3% 3 of 9 that passed',
    '3 2 labelled fraud',
  ]);
  await expect(rate.getByRole('figure')).toHaveText('Rate of fraud 40% (2 of 5) 2024-03-05'); // the last mature day
  await expectRows(money, [
    'EUR | 7 | 5,090.00 EUR | 5,000.00 EUR | 10.00 EUR | 80.00 EUR | 49.50 EUR | 23.8%',
    'JPY | 2 | 2,000 JPY | 0 JPY | 0 JPY | 2,000 JPY | 1,500 JPY | 100%',
    'Not stated | 1 | 1.00 | 0.00 | 0.00 | 1.00 | 0.00 | –',
    "' | 1 | 0.00 ' | 0.00 ' | 0.00 ' | 0.00 ' | 0.00 ' | –",
    'KWD | 1 | 1.250 KWD | 0.000 KWD | 0.000 KWD | 1.250 KWD | 0.000 KWD | 0%',
  ]);
  await expect(money).toContainText('The sums omit 1 decision without an amount');

  await breakdown.getByLabel('Group by').selectOption('shop');
  await expectRows(breakdown, [
    'tea | 9 | 0 (0%) | 7 | 2 | 25% of 4 | 70.50 EUR | 40.00 EUR',
    `${markup} | 2 | 1 (50%) | 1 | 1 | 100% of 1 | 9.50 EUR | 9.50 EUR`,
    'No value | 1 | 0 (0%) | 1 | 0 | – | 0.00 EUR | 0.00 EUR',
  ]);
  await screenshot(page, 'outcomes-money');
  await breakdown.getByLabel('Currency').selectOption("'");
  await expect(breakdown).toContainText("0.00 '");
  await breakdown.getByLabel('Currency').selectOption('Not stated');
  await breakdown.getByLabel('Sort by').selectOption('Passed amount');
  await expect(breakdown.getByRole('row').nth(1)).toHaveText(/^No value.*1\.00\s*0\.00$/);

  for (const section of [rate, money, breakdown]) {
    const href = await section.getByRole('link', { name: 'Open in SQL' }).getAttribute('href');
    const sql = new URL(href!, node.origin).searchParams.get('q');
    const { warnings } = await node.call('sql.v1.SQLService/Query', { sql });
    expect(warnings).toBeUndefined();
    const plan = await node.call('sql.v1.SQLService/Query', { sql: `EXPLAIN QUERY PLAN ${sql}` });
    expect(JSON.stringify(plan.rows)).toContain('grouped on the shards');
  }
});

test('a label that never matures gives a lower bound, by week in a long period', async ({ page, node }) => {
  await apply(node, till.replace('app: till', 'app: young').replace(/, otherwise.*/, '}'));
  const payments = ['01-02', '03-19', '03-24'].map((day) => ({ id: day, at: `2024-${day}T10:00:00Z`, card: 'c' }));
  await send(node, 'young', 'payment', payments);
  await send(node, 'young', 'fraud_label', [{ id: '03-19' }]);
  await page.goto('outcomes?app=young&days=90');
  const rate = panel(page, 'Rate of fraud in payment');
  await expect(rate.getByRole('definition')).toHaveText(['33.3% 1 of 3 that passed', '0 0 labelled fraud']);
  await expect(rate.getByRole('figure')).toHaveText('Rate of fraud 50% so far (1 of 2) Week of 2024-03-18');
  await expect(rate).toContainText('It is a lower bound');
});

test('an app without labels or amounts has only a breakdown', async ({ page, node }) => {
  await apply(node, till.replace('app: till', 'app: bare').replaceAll('cents', 'size').split('labels:')[0]);
  await send(node, 'bare', 'payment', [{ id: '1', at: '2024-03-05T10:00:00Z', card: 'c', size: 200_000 }]);
  await page.goto('outcomes?app=bare');
  await expectRows(panel(page, 'Breakdown of payment'), ['decline | 1 | 1 (100%) | 0']);
  await expect(panel(page, /^(Rate|Money) of/)).toHaveCount(0);
});

test('the default period reaches mature events, if there are any', () => {
  const now = Date.parse('2026-03-10');
  const period = (afterDays: number, length: number, idleDays = 0) => {
    const labels = [{ name: 'fraud', event: 'e', otherwiseFalse: true, afterMicros: String(afterDays * 86_400e6) }];
    const stats = Array.from({ length }, (_, i) => ({
      day: new Date(now - (idleDays + i) * 86_400_000).toISOString().slice(0, 10),
      event: 'e',
      outcomes: [{ outcome: 'approve', hits: { count: '1' } }],
    }));
    return defaultPeriod(labels, stats.toReversed(), now);
  };
  expect([0, 30, 60, 90, 200].map((after) => period(after, 400))).toEqual([30, 90, 90, 180, 400]);
  expect([50, 1000].map((idle) => period(60, 400, idle))).toEqual([180, 90]);
  expect(period(60, 50)).toBe(30);
});

test('old history with late labels opens on a mature rate, and has rows for the starters', async ({ page, node }) => {
  await apply(node, till.replace('app: till', 'app: archive').replace('after: 7d', 'after: 60d'));
  const payments = Array.from({ length: 600 }, (_, i) => ({
    id: `p${i}`,
    at: new Date(Date.UTC(2024, 0, 1, 4 * i)).toISOString(),
    card: `c${i % 50}`,
    cents: i % 17 ? 1000 + i : 150_000,
    currency: 'EUR',
  }));
  await send(node, 'archive', 'payment', payments);
  const frauds = payments.filter((_, i) => i % 25 === 1 && i < 450).map(({ id }) => ({ id }));
  await send(node, 'archive', 'fraud_label', frauds);
  await page.goto('outcomes?app=archive');
  const rate = panel(page, 'Rate of fraud in payment');
  await expect(rate.getByRole('definition').first()).toContainText('7 of 169 that passed');
  await expect(page.getByLabel('Period')).toHaveValue('90');
  await expect(panel(page, 'Breakdown of payment')).toContainText('of 169');
  await screenshot(page, 'outcomes-mature');
  await page.getByLabel('Period').selectOption('30');
  await expect(rate).toContainText('No passed event of this period is that old');

  const start = async (name: RegExp) => {
    await page.goto('sql');
    await panel(page, 'Starter queries').getByRole('link', { name }).click();
  };
  await start(/outcome and rule.*archive_/);
  await expectRows(panel(page, 'Result'), ['approve | NULL | 39', 'decline | large | 3']);
  await expect(page.getByRole('list', { name: 'Warnings' })).toHaveCount(0);
  await start(/Latest events.*archive_/);
  await expect(panel(page, 'Result').getByRole('row').nth(1)).toContainText('p599');
  await send(node, 'archive', 'payment', [{ id: 'live', at: new Date().toISOString(), card: 'c' }]);
  await start(/outcome and rule.*archive_/);
  await expectRows(panel(page, 'Result'), ['approve | NULL | 1']);
});
