import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import type { Client } from './granary';
import { markup } from './seed';
import { send } from './seed-app';

const source = (app: string) => `app: ${app}
events:
  payment: {fields: {id: string, card: string, device: string, cents: int, currency: string}, id: id}
labels:
  fraud: {of: payment}
entities:
  card: {key: card, features: {spent: {sum: payment.cents}, converted: {sum: payment.eur}}}
  device: {key: device, features: {risk: {rate: fraud, over: 30d}, dinars: {sum: payment.cents, where: currency == 'KWD'}}}
derive:
  eur_cents: cents * 2
  eur: cents * 3
decide:
  payment:
    entity: card
    show: [card.spent]
    rules: [{name: large, when: cents >= 1000, then: decline}]`;

/** Sends payments in turn, so the queue lists the last one first. */
async function seed(client: Client, app: string, ...payments: object[]) {
  await client.call('app.v1.AppService/ApplyApp', { source: source(app) });
  for (const payment of payments) await send(client, app, 'payment', [{ cents: 5000, device: 'phone', ...payment }]);
}

async function blocked(client: Client, app: string, name: string): Promise<string[]> {
  const { entries = [] } = await client.call('app.v1.AppService/GetLists', { app, name });
  return entries.map(({ key }: { key: string }) => key);
}

test('one action marks a case and blocks its keys', async ({ page, secured: { client }, signIn, expectedFailures }) => {
  const app = 'blocks';
  const dialog = page.getByRole('dialog');
  await seed(client, app, { id: 'next', card: 'innocent', device: 'own' }, { id: 'theft', card: markup });
  await signIn(`analyst:app/${app}`);
  await page.goto('review');
  await panel(page, 'Cases').getByRole('link', { name: markup }).click();
  await expect(panel(page, 'Keys')).toContainText(markup);
  await page.getByLabel('Note').fill('Stolen');
  await button(page, 'Next case').press('b');
  await expect(dialog.getByLabel(`card ${markup}`)).toBeChecked();
  await dialog.getByLabel('device phone').check();
  await dialog.getByLabel('Duration').selectOption('For a day');
  await expectPresentable(page, 'mark-and-block');

  expectedFailures.push(/ChangeLists/);
  await page.route('**/ChangeLists', (route) => route.abort(), { times: 1 });
  await button(page, 'Mark and block').click();
  await expect(dialog).toContainText(`The case is marked as fraud, but the block of card ${markup} has failed`);
  await button(page, 'Mark and block').click();
  await expect(dialog).toHaveCount(0);
  await expect(panel(page, 'Keys')).toContainText('innocent');
  await expect(page.getByLabel('Note')).toHaveValue('');
  expect([await blocked(client, app, 'card'), await blocked(client, app, 'device')]).toEqual([[markup], ['phone']]);
  const { cases } = await client.call('review.v1.ReviewService/ListCases', { source: `app/${app}` });
  expect(cases).toMatchObject([
    { id: 'theft', state: 'STATE_FRAUD', note: 'Stolen' },
    { id: 'next', state: 'STATE_OPEN' },
  ]);

  await page.goto(url('decision', { app, event: 'payment', id: 'next' }));
  await button(page, 'Fraud and block…').click();
  await dialog.getByLabel('card innocent').uncheck();
  await button(page, 'Mark and block').click();
  await expect(dialog).toContainText('Choose a key to block.');
  await dialog.getByLabel('device own').check();
  await button(page, 'Mark and block').click();
  await expect(button(page, 'Unlist device own')).toBeVisible();
  await expect(button(page, 'Block card innocent')).toBeVisible();
  await expect(panel(page, 'Labels')).toContainText(/fraud\s*true/);
  await expectPresentable(page, 'decision-blocked');

  await signIn(`read:app/${app}`, `publish:app/${app}`);
  for (const address of [url('decision', { app, event: 'payment', id: 'next' }), 'review']) {
    await page.goto(address);
    await expect(button(page, 'Mark as fraud')).toBeVisible();
    await expect(button(page, 'Fraud and block…')).toHaveCount(0);
  }
});

test('blocking says what it would overrule, and each case keeps its note', async ({
  page,
  secured,
  signIn,
  expectedFailures,
}) => {
  const [app, { client }] = ['overruled', secured];
  const dialog = page.getByRole('dialog');
  await seed(client, app, { id: 'other', card: 'other' }, { id: 'theft', card: markup });
  const allow = { app, name: 'card', keys: [markup], action: 'LIST_ACTION_ALLOW' };
  await signIn(`analyst:app/${app}`);
  await client.call('app.v1.AppService/ChangeLists', allow);
  await page.goto('review');
  for (const [card, note] of [
    [markup, ''],
    ['other', ''],
    [markup, `About ${markup}`],
  ]) {
    await panel(page, 'Cases').getByRole('link', { name: card }).click();
    await expect(panel(page, 'Keys')).toContainText(card);
    await expect(page.getByLabel('Note')).toHaveValue(note);
    await page.getByLabel('Note').fill(`About ${card}`);
  }
  await button(page, 'Next case').press('b');
  await expect(dialog).toContainText('A block takes it off the allow list');

  expectedFailures.push(/400 .*MarkCase/);
  const decision = { app, event: 'payment', id: 'theft' };
  await client.call('review.v1.ReviewService/MarkCase', { decision, state: 'STATE_GENUINE', note: markup });
  await button(page, 'Mark and block').click();
  await expect(dialog).toContainText(`has marked theft as genuine: “${markup}”`);
  await expectPresentable(page, 'mark-and-block-overrules');
  const { entries } = await client.call('app.v1.AppService/GetLists', { app, name: 'card' });
  expect(entries.filter(({ blocked }: { blocked?: boolean }) => blocked)).toEqual([]);
  await button(page, 'Mark and block').click();
  await expect(dialog).toHaveCount(0);
});

test('cents read as money in each currency', async ({ page, secured: { client }, signIn }) => {
  const app = 'money';
  const payments = ['EUR', 'HUF', 'KWD', markup, 'JPY', 'jpy'].map((currency, i) => ({
    id: `p${i}`,
    card: currency.toUpperCase(),
    cents: 1_146_561,
    currency,
  }));
  await seed(client, app, ...payments);
  await signIn(`analyst:app/${app}`);
  await page.goto('review');
  for (const total of ['11,465.61 EUR', '11,465.61 HUF', '1,146.561 KWD', '2,293,122 JPY'])
    await expect(panel(page, 'Cases').locator('.totals')).toContainText(total);
  await expect(panel(page, 'Cases')).toContainText(/card.spent\s*1,146,561 JPY/);
  await page.keyboard.press('j');
  await expect(panel(page, 'Decision')).toContainText(/Amount\s*1,146,561 JPY/);
  await expect(panel(page, 'Features at the decision')).toContainText('payments on this card: 1,146,561 JPY');
  await expect(panel(page, 'Features at the decision')).toContainText('Amount: 22,931.22 EUR');
  for (const text of ['Amount: 34,396.83 EUR', 'this card: 34,396.83 EUR', '1,146.561 KWD'])
    await expect(panel(page, 'Features at the decision')).toContainText(text);
  await expect(panel(page, 'Event')).toContainText('1146561 (1,146,561 JPY)');
  await expectPresentable(page, 'queue-money');

  await page.goto(url('entity', { app, entity: 'card', key: 'KWD' }));
  await expect(panel(page, 'Features now')).toContainText(/spent\s*1,146.561 KWD/);
  await expect(panel(page, 'Recent events')).toContainText('1146561 (1,146.561 KWD)');
  await expect(panel(page, 'Features over time')).toContainText('1,146.561 KWD');
  await expectPresentable(page, 'entity-money');

  await page.goto(url('app', { name: app, tab: 'edit' }));
  await button(page, 'Run backtest').click();
  await expect(panel(page, 'Backtest')).toContainText('Money is the field cents in major units');
  for (const total of ['11,465.61 EUR', '1,146.561 KWD', '2,293,122 JPY'])
    await expect(panel(page, 'Backtest')).toContainText(total);
  await expectPresentable(page, 'backtest-money');

  // A converted amount does not change the currency of the other values.
  await client.call('app.v1.AppService/ApplyApp', { source: `${source(app)}\n    amount: eur_cents` });
  await page.goto('review');
  await expect(panel(page, 'Cases').locator('.totals')).toContainText('137,587.32 EUR');
  await expect(panel(page, 'Cases')).toContainText(/card.spent\s*1,146,561 minor units/);
  await page.keyboard.press('j');
  await expect(panel(page, 'Event')).toContainText('1146561 (1,146,561 JPY)');
});

test('two shares of fraud say what they count', async ({ page, secured: { client }, signIn }) => {
  const app = 'shares';
  const payment = (i: number) => ({ id: `p${i}`, card: `c${i}`, device: markup, cents: 5000 });
  await seed(client, app, ...[1, 2, 3, 4, 5].map(payment));
  await send(client, app, 'fraud_label', [{ id: 'p1' }]);
  await send(client, app, 'payment', [payment(6)]);
  await signIn(`analyst:app/${app}`);
  await page.goto(url('decision', { app, event: 'payment', id: 'p6' }));
  await expect(panel(page, 'Features at the decision')).toContainText(
    'Share of payments labelled fraud on this device in 30 days, not counting stopped ones that had no label: 100%',
  );
  await expect(panel(page, 'Neighbourhood')).toContainText('1 fraud in 6 events of any outcome');
  await expectPresentable(page, 'fraud-shares');
});
