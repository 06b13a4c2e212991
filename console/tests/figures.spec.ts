import type { Page } from '@playwright/test';
import { readFile } from 'node:fs/promises';
import type { Spec } from '../src/lib/apps';
import { amountUnit, namedUnit, withoutProvider, withUnit } from '../src/views/review/units';
import { linesOf } from '../src/views/sql/lines';
import type { Cell } from '../src/views/sql/result';
import { analystTest as test, button, expect, expectPresentable, panel, screenshot, url } from './fixtures';
import type { Client } from './granary';
import { send } from './seed-app';

test.use({ viewport: { width: 1280, height: 860 } });

const apply = (client: Client, source: string) => client.call('app.v1.AppService/ApplyApp', { source });

const life = (app: string) => `app: ${app}
events:
  payment: {fields: {id: string, at: time, card: string, shop: string, cents: int, currency: string}, id: id, time: at}
  update: {fields: {id: string, payment: string, at: time, status: string, refunded: int}, id: id, time: at}
labels:
  failed: {of: payment, by: update.payment, where: "status in ['failed', 'ok']", value: status == 'failed'}
  refund: {of: payment, by: update.payment, where: status == 'refunded', amount: update.refunded}
  fraud: {of: payment, otherwise: false, unless: failed}
entities:
  card:
    key: card
    features:
      spent: {sum: payment.cents, unless: failed}
      refunded: {sum: refund.amount}
      risk: {rate: fraud}
  shop: {key: shop, features: {refunded: {sum: refund.amount}}}
decide:
  payment: {rules: [{name: large, when: cents > 50000, then: review}]}`;

test("a provider's amounts have its minor units", () => {
  const cents = { name: 'cents', type: 'TYPE_INT', from: ['NotificationRequestItem.amount.value'] };
  const spec: Spec = {
    sources: [{ name: 'hook', verify: 'adyen', routes: [{ events: ['payment', 'update'] }] }],
    events: ['payment', 'update'].map((name) => ({ name, fields: [cents] })),
    labels: [{ name: 'refund', event: 'payment', sources: [{ event: 'update', amount: 'cents' }] }],
  };
  for (const unit of [namedUnit(spec, 'payment', 'cents'), amountUnit(spec, 'refund')]) {
    const texts = ['CLP', 'IDR', 'EUR'].map((c) => withUnit({ intValue: '3000' }, unit, c));
    expect(texts).toEqual(['30 CLP', '3,000.00 IDR', '30.00 EUR']);
    expect(withUnit({ intValue: '30' }, withoutProvider(unit), 'CLP')).toBe('30 CLP');
  }
});

test("a label's amount has the unit of its event's amount, unless its name has one", () => {
  function text(paid: string, refunded: string, currency: string, decided?: string) {
    const spec: Spec = {
      events: [{ name: 'payment', fields: [{ name: paid, type: 'TYPE_INT' }] }],
      labels: [{ name: 'refund', event: 'payment', sources: [{ event: 'update', amount: refunded }] }],
      derived: [{ name: 'eur_cents', expression: `${paid} * lists.rates[currency].eur` }],
      decide: [{ name: 'payment', amount: decided }],
    };
    return withUnit({ doubleValue: 3000 }, amountUnit(spec, 'refund'), currency);
  }
  expect(['EUR', 'JPY', 'KWD'].map((c) => text('cents', 'refunded', c))).toEqual([
    '30.00 EUR',
    '3,000 JPY',
    '3.000 KWD',
  ]);
  expect(text('amount', 'refunded', 'EUR')).toBe('3,000 EUR');
  expect(text('amount', 'refunded_cents', 'EUR')).toBe('30.00 EUR');
  expect(text('cents', 'refunded_usd', 'EUR')).toBe('3,000 USD');
  expect(text('cents', 'grams', 'EUR')).toBe('3,000 grams');
  expect(text('kwd_minor', 'cents', '', 'kwd_minor')).toBe('3.000 KWD');
  expect(text('cents', 'refunded', 'JPY', 'eur_cents')).toBe('3,000 JPY');
  expect(text('gross_paise', 'refunded', 'INR', 'eur_cents')).toBe('30.00 INR');
  expect(text('size', 'refunded', 'EUR')).toBe('3,000');
});

test('a payment is listed once, with its failure and refunds as money', async ({ page, secured, signIn }) => {
  const { client } = secured;
  const at = (minute: number) => new Date(Date.now() - (60 - minute) * 60_000).toISOString();
  await apply(client, life('life'));
  await send(client, 'life', 'payment', [
    { id: 'p1', at: at(0), card: 'ada', shop: 'tea', cents: 55_000, currency: 'eur' },
    { id: 'p2', at: at(0), card: 'bob', shop: 'tea', cents: 9000, currency: 'jpy' },
  ]);
  const updates = [
    { payment: 'p1', status: 'failed' },
    { payment: 'p1', status: 'ok' },
    { payment: 'p1', status: 'refunded', refunded: 3000 },
    { payment: 'p1', status: 'refunded', refunded: 2000 },
    { payment: 'p2', status: 'refunded', refunded: 500 },
  ];
  for (const [i, update] of updates.entries())
    await send(client, 'life', 'update', [{ id: `u${i}`, at: at(i + 1), ...update }]);
  await signIn('read:app/life');

  const recent = panel(page, 'Recent events');
  const labels = recent.getByRole('list', { name: 'Labels' }).getByRole('listitem');
  const ofFirst = ['failed', 'not failed', 'refund 30.00 EUR', 'refund 20.00 EUR'];
  await page.goto(url('entity', { app: 'life', entity: 'shop', key: 'tea' }));
  await expect(recent.locator('tbody tr')).toHaveCount(2);
  await expect(labels.filter({ hasText: 'refund' })).toHaveCount(3);
  await expect(recent.getByRole('row', { name: 'p2' })).toContainText('refund 500 JPY');

  await page.goto(url('entity', { app: 'life', entity: 'card', key: 'ada' }));
  await expect(recent.locator('tbody tr')).toHaveCount(1);
  await expect(labels).toHaveText(ofFirst);
  await expect(panel(page, 'Features now').getByRole('row', { name: 'refunded' })).toContainText('50.00 EUR');
  await expectPresentable(page, 'entity-news');
  await recent.getByRole('link', { name: 'p1' }).click();
  await expect(panel(page, 'Timeline')).toContainText(/550.00 EUR.*30.00 EUR.*20.00 EUR/s);

  const later = Array.from({ length: 24 }, (_, i) => ({ id: `q${i}`, at: at(9), card: 'ada', cents: 1 }));
  await send(client, 'life', 'payment', later);
  await page.goto(url('entity', { app: 'life', entity: 'card', key: 'ada' }));
  await expect(recent.getByRole('row', { name: 'an earlier event' })).toContainText('p1');
  await expect(labels).toHaveText(ofFirst);
});

test('every panel of Outcomes shows a calendar month or a range of dates', async ({ page, secured, signIn }) => {
  const times = ['2023-11-30T23:59:59Z', '2023-12-01T00:00:00Z', '2023-12-31T23:59:59Z', '2024-01-01T00:00:00Z'];
  const payments = times.map((at, i) => ({ id: `p${i}`, at, card: 'c', cents: 100 * 2 ** i, currency: 'EUR' }));
  await apply(secured.client, life('months'));
  await send(secured.client, 'months', 'payment', payments);
  await signIn('read:app/months');
  async function expectDecisions(n: number, mature: number, sum: string) {
    await expect(panel(page, 'Daily outcomes of payment').getByRole('definition')).toContainText(`${n} 100%`);
    await expect(panel(page, 'Rate of fraud in payment').getByRole('definition')).toContainText([
      `0 of ${mature} that`,
      `0 of ${n - mature} that`,
    ]);
    await expect(panel(page, 'Money of payment').getByRole('cell').nth(2)).toHaveText(`${sum} EUR`);
    await expect(panel(page, 'Breakdown of payment').getByRole('cell').nth(1)).toHaveText(String(n));
  }

  await page.goto('outcomes?app=months');
  await page.getByLabel('Period').selectOption('December 2023');
  await expect(page).toHaveURL(/from=2023-12-01&to=2023-12-31/);
  await page.reload();
  await expect(page.getByLabel('Period')).toHaveValue('2023-12');
  await expectDecisions(2, 1, '6.00');
  await expectPresentable(page, 'outcomes-month');

  await page.getByLabel('From', { exact: true }).pressSequentially('11302023');
  await expectDecisions(3, 2, '7.00');
  await expect(page.getByLabel('Period')).toHaveValue('');
  await page.getByLabel('To', { exact: true }).fill('2023-11-29');
  await expect(page.getByRole('alert')).toContainText('ends before it starts');
  await page.getByLabel('From', { exact: true }).fill('2023-11-01');
  await expect(page.getByText(/^No decision of this period/)).toHaveCount(3);
  await page.goto(url('outcomes', { app: 'months', from: "2023-02-31' OR 1" }));
  await expect(page.getByRole('alert')).toContainText('is not a date');
  await page.getByLabel('Period').selectOption('7 days');
  await expectDecisions(2, 0, '12.00');
});

test('a chart has a line for each group', () => {
  function lines(...rows: string[]) {
    const cells = rows.map((row) =>
      row.split(' ').map((text): Cell => ({ kind: isNaN(Number(text)) ? 'text' : 'number', text })),
    );
    const columns = cells[0].map((_, i) => ({ name: 'xyz'[i] }));
    const numeric = cells[0].map(({ kind }) => kind === 'number');
    return linesOf(columns, cells, numeric)?.lines.map((l) => `${l.label}: ${l.cells.map((c) => c?.text ?? '-')}`);
  }
  const [a, b] = ['2026-03-01', '2026-03-02'];
  expect(lines(`${b} tea 3`, `${a} tea 1`, `${a} pie 2`)).toEqual(['tea: 1,3', 'pie: 2,-']);
  expect(lines(`tea ${a} 1`, `tea ${b} 3`, `pie ${a} 2`)).toEqual(['tea: 1,3', 'pie: 2,-']);
  expect(lines(`${a} 7 1`, `${b} 7 3`, `${a} 8 2`)).toEqual(['y 7: 1,3', 'y 8: 2,-']);
  expect(lines(`${a} 7 1`, `${b} 7 3`)).toEqual(['y: 7,7', 'z: 1,3']);
  expect(lines(`${a} p1 1`, `${b} p2 3`)).toEqual(['z: 1,3']);
  expect(lines(`${a} 1`, `${a} 2`, `${b} 3`)).toEqual(['y: 1,2,3']);
  expect(lines(`tea ${a} 1`, `pie ${b} 3`)).toBeUndefined();

  const missing = (...times: string[]) => {
    const rows = times.map((time, i) => [time, `shop${i % 2}`].map((text): Cell => ({ kind: 'text', text })));
    const cells = rows.map((row): Cell[] => [...row, { kind: 'number', text: '1' }]);
    return linesOf([{}, {}, {}], cells, [false, false, true])!.missing;
  };
  expect(missing('2026-03-01', '2026-03-02', '2026-03-03'), 'a day without a row is a gap').toBeNull();
  expect(missing('2026-03-01 10:01', '2026-03-01 10:02', '2026-03-01 10:03')).toBeUndefined();
});

async function run(page: Page, statement: string) {
  await page.getByLabel('Statement', { exact: true }).fill(statement);
  await page.keyboard.press('Control+Enter');
}

test('the SQL screen draws the largest groups, and says what its CSV changes', async ({ page, signIn }) => {
  await signIn('read');
  await page.goto('sql?as=chart');
  const result = panel(page, 'Result');
  const shops = (n: number) => `SELECT date('2026-03-01', d.value || ' days') AS day, 'shop' || s.value AS shop,
    100 * s.value + d.value * d.value % 7 * 9 AS sum FROM generate_series(0, 6) d, generate_series(1, ${n}) s`;
  await run(page, shops(3));
  await expect(result.getByRole('figure')).toHaveText('shop3 309 shop2 209 shop1 109 2026-03-07');
  await expect(result).not.toContainText('The CSV puts');
  await run(page, shops(14));
  await expect(result).toContainText('That leaves out 2 groups');
  await screenshot(page, 'sql-lines');

  await run(page, "SELECT '007' AS code, 'tea' AS shop, 1 AS n");
  await expect(result).toContainText("The CSV puts a quote (') before text such as 007");
  await expect(result.getByRole('cell', { name: 'tea' })).toBeVisible();
  const download = page.waitForEvent('download');
  await button(page, 'Download CSV').click();
  expect(await readFile(await (await download).path(), 'utf8')).toContain(`"'007"`);
  await expectPresentable(page, 'sql-quote');
});

test("search leads to the case of a built-in account's payment", async ({ page, secured, signIn }) => {
  await secured.client.publish(
    [1000, 1100, 900, 1000, 1200, 950, 500_000].map((amountCents, i) => ({
      grain: 'account/sought',
      type: 'Charged',
      json: { transactionId: `sought-${i}`, merchant: 'kiosk', amountCents, currency: 'JPY' },
    })),
  );
  const filter = { source: 'account', key: 'sought-6' };
  await expect.poll(() => secured.client.call('review.v1.ReviewService/ListCases', filter)).toHaveProperty('cases');
  await signIn('read:account');
  await page.goto(url('search', { q: ' sought-6 ' }));
  await expect(page).toHaveURL(/ui\/review\?.*case=/);
  await expect(panel(page, 'Decision')).toContainText('500,000');
  await page.goto(url('search', { q: 'sought' }));
  await expect(panel(page, 'Cases')).toContainText('500,000 JPY');
  await page.goto(url('search', { q: 'sought-1' }));
  await expect(panel(page, 'Matches')).toContainText('has this key in the cases of the built-in accounts');
  await screenshot(page, 'search-accounts');

  await signIn('read:app/none');
  await page.goto(url('search', { q: 'sought-6' }));
  await expect(panel(page, 'Matches')).toContainText('There is no app that you may read');
});

test('a sold-out item, a dear one, one of another category and an unknown key get their own answers', async ({
  page,
  secured,
  signIn,
}) => {
  await apply(secured.client, await readFile('../examples/apps/store/app.yaml', 'utf8'));
  await send(secured.client, 'store', 'catalog', [
    { item: 'stove', category: 'camping', price: 60, stock: 0 },
    { item: 'kayak', category: 'camping', price: 900, stock: 2 },
    { item: 'pan', category: 'kitchen', price: 40, stock: 2 },
    { item: 'lantern', category: 'camping', price: 25, stock: 30 },
  ]);
  await signIn('read:app/store');
  await page.goto(url('recommendations', { app: 'store', 'field.category': 'camping', 'field.max_price': '100' }));
  const why = panel(page, 'Why is an item missing?');
  for (const [item, answer] of Object.entries({
    stove: /item.stock 0 <= 0/,
    kayak: /item.price 900 > 100 \(max_price\)/,
    kajak: /is not in the list.\s*There is no such item: no event names this key as an item.\s*$/,
    pan: /item.category "kitchen" != "camping".*No source offers it: item.category "kitchen" does not match/s,
  })) {
    await why.getByLabel('Item').fill(item);
    await expect(why).toContainText(answer);
  }
  await screenshot(page, 'why-missing');
});
