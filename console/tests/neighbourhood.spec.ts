import type { Page } from '@playwright/test';
import { explore, maxPerEntity, maxPerStep, type Records } from '../src/views/neighbourhood/graph';
import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import { markup } from './seed';
import { send } from './seed-app';

const source = (app: string, labels: string) => `app: ${app}
events:
  payment: {fields: {id: string, card: string, device: string, shop: string, cents: int}, id: id}
entities:
  card: {key: card, features: {tries: {count: payment}}}
  device: {key: device, features: {cards: {distinct: payment.card}}}
  shop: {key: shop, features: {sales: {count: payment}}}
  visit: {key: [card, shop], features: {times: {count: payment}}}
${labels}
decide:
  payment:
    entity: card
    rules: [{name: large, when: cents >= 1000, then: review}]`;

const drawing = (page: Page) => panel(page, 'Neighbourhood');
const step = (page: Page, name: string) => drawing(page).getByRole('list', { name });
const keys = (page: Page, name: string) => step(page, name).locator('a[href^="entity"]');
const node = (page: Page, key: string) =>
  drawing(page)
    .getByRole('listitem')
    .filter({ has: page.getByRole('link', { name: key, exact: true }) });

async function openCase(page: Page, app: string, id: string) {
  await page.goto(url('review', { source: `app/${app}`, key: id, state: 'any' }));
  await panel(page, 'Cases').locator('tbody').getByRole('link').click();
}

test('a case draws the keys within two steps, with their frauds', async ({ page, secured, signIn }) => {
  const app = 'ring';
  await secured.client.call('app.v1.AppService/ApplyApp', { source: source(app, 'labels: {fraud: {of: payment}}') });
  await send(secured.client, app, 'payment', [
    { id: 'stolen', card: markup, device: 'tablet', cents: 5 },
    { id: 'shared', card: markup, device: 'laptop', cents: 5 },
    { id: 'cleared', card: 'bob', device: 'laptop', shop: 'kiosk', cents: 5 },
    { id: 'far', card: 'third-step', device: 'tablet', cents: 5 },
    { id: 'erased', card: 'gone', device: 'laptop', cents: 5 },
    { id: 'case', card: 'ann', device: 'laptop', cents: 5000 },
  ]);
  await send(secured.client, app, 'fraud_label', [{ id: 'stolen' }, { id: 'cleared' }]);
  await send(secured.client, app, 'fraud_label', [{ id: 'cleared', value: false }]);
  await secured.client.call('app.v1.AppService/DeleteEntity', { app, entity: 'card', key: 'gone' });

  await signIn(`analyst:app/${app}`);
  await openCase(page, app, 'case');
  await expect(keys(page, 'This event')).toHaveText(['ann', 'laptop']);
  await expect(keys(page, 'One step away')).toHaveText(['bob', markup]);
  await expect(keys(page, 'Two steps away')).toHaveText(['kiosk', 'tablet']);
  await expect(drawing(page).locator('path')).toHaveCount(5);
  await expect(node(page, markup)).toContainText('1 fraud in 2 events');
  await expect(node(page, 'tablet')).toContainText(/1 fraud\s*in 2 events of any outcome\s*1 more link/);
  await expect(node(page, 'tablet')).toContainText(`Linked to card/${markup}`);
  await expect(drawing(page).locator('.suspicious')).toHaveCount(2);
  await expect(drawing(page)).not.toContainText('Incomplete');
  await expectPresentable(page, 'neighbourhood');

  await button(page, 'Mark as fraud').click();
  await expect(node(page, 'ann')).toContainText('1 fraud');

  await drawing(page).getByRole('link', { name: 'bob' }).focus();
  await page.keyboard.press('Tab');
  await expect(drawing(page).locator('path.active')).toHaveCount(2);
  await page.keyboard.press('Enter');
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(`ring/card/${markup}`);
});

test('a hub is expanded only on request, and the drawing says what it lacks', async ({ page, secured, signIn }) => {
  const app = 'mall';
  await secured.client.call('app.v1.AppService/ApplyApp', { source: source(app, '') });
  await send(secured.client, app, 'payment', [
    { id: 'old', card: 'thief', shop: 'market', cents: 5000 },
    ...Array.from({ length: 150 }, (_, i) => ({ card: `c${i}`, device: `d${i}`, shop: 'market', cents: 5 })),
    { id: 'case', card: 'ann', device: 'phone', shop: 'market', cents: 5000 },
  ]);
  const { cases } = await secured.client.call('review.v1.ReviewService/ListCases', {
    source: `app/${app}`,
    key: 'old',
  });
  await secured.client.call('review.v1.ReviewService/MarkCase', { name: cases[0].name, state: 'STATE_FRAUD' });

  let reads = 0;
  page.on('request', (request) => (reads += Number(request.url().endsWith('/History'))));
  await signIn(`analyst:app/${app}`);
  await openCase(page, app, 'case');
  await expect(node(page, 'market')).toContainText(/1 fraud\s*in about 15\d events/);
  await expect(step(page, 'One step away')).toHaveCount(0);
  await expect(drawing(page).locator('.suspicious')).toHaveCount(0);
  expect(reads).toBe(4);
  await expectPresentable(page, 'neighbourhood-hub');

  await button(page, 'Expand busy key').click();
  await expect(keys(page, 'One step away')).toHaveCount(maxPerEntity);
  await expect(button(page, 'Collapse busy key')).toBeFocused();
  await expect(drawing(page).locator('.suspicious')).toHaveText([/thief/]);
  await expect(node(page, 'thief')).toContainText('1 fraud'); // the app has no label, and the event is not recent
  await expect(node(page, 'market')).toContainText(/at least \d+ more links\s*1 other case/);
  await expect(drawing(page)).toContainText(
    'Incomplete: links and frauds may be missing. Some keys have more links than are drawn.' +
      'At most the latest 100 records were read: shop/market.',
  );

  const unavailable = { status: 503, json: { code: 'unavailable', message: 'shard 3 has no leader' } };
  await page.route('**/History', (route) =>
    route.request().postData()?.includes('phone') ? route.fulfill(unavailable) : route.fallback(),
  );
  await drawing(page).getByRole('button', { name: 'Refresh' }).click();
  await expect(drawing(page)).toContainText('could not be read (shard 3 has no leader): device/phone');
  await expect(node(page, 'thief')).toBeVisible();
});

test('a ring is found by its labels, until they are retracted', async ({ page, secured: { client }, signIn }) => {
  const app = 'farm';
  await client.call('app.v1.AppService/ApplyApp', { source: source(app, 'labels: {fraud: {of: payment}}') });
  const ids = Array.from({ length: 29 }, (_, i) => `p${i}`);
  const payments = ids.map((id) => ({ id, card: id, device: markup, cents: 5 }));
  await send(client, app, 'payment', [...payments, { id: 'case', card: 'ann', device: markup, cents: 5000 }]);
  await send(
    client,
    app,
    'fraud_label',
    ids.map((id) => ({ id })),
  );

  await signIn(`analyst:app/${app}`);
  await openCase(page, app, 'case');
  await expect(node(page, markup)).toContainText('29 frauds in 30 events');
  await expect(drawing(page).locator('.suspicious')).toHaveCount(1 + maxPerEntity);

  await client.call('app.v1.RetractionService/RetractEvents', { app, event: 'fraud_label', ids });
  await expect(async () => {
    await drawing(page).getByRole('button', { name: 'Refresh' }).click();
    await expect(button(page, 'Expand busy key')).toBeVisible({ timeout: 5000 });
    await expect(drawing(page).locator('.suspicious')).toHaveCount(0, { timeout: 1000 });
  }).toPass();
});

test('the share of frauds decides whether a busy key is marked and followed', async () => {
  const cards = Array.from({ length: 30 }, (_, i) => `card/${i}`);
  const cases = cards.slice(0, 10).map((card) => ({ id: card, keys: [card, 'device/d'], fraud: true }));
  async function draw(device: Partial<Records>) {
    const read = async (key: string) => ({ events: [], owners: [], ...(key === 'device/d' ? device : {}) });
    const [{ suspicious }, ...others] = await explore({ own: ['device/d'], cases, read, isDrawable: () => true });
    return [suspicious, others.length];
  }

  expect(await draw({ owners: cards, unnamed: 20 }), 'a ring').toEqual([true, maxPerEntity]);
  expect(await draw({ owners: cards, unnamed: 21 }), 'under a fifth').toEqual([false, 0]);
  expect(await draw({ hot: true, unnamed: 5000 }), 'only its frauds are named').toEqual([false, 0]);
  expect(await draw({ owners: cards.slice(0, 10), unnamed: 5000 }), 'labels came last').toEqual([false, 0]);
  expect(await draw({ owners: cards }), 'an unknown total').toEqual([false, 0]);
});

test('a dense graph costs a bounded number of reads', async () => {
  const reads: string[] = [];
  async function read(key: string) {
    reads.push(key);
    const owners = ['card', 'device', 'ip'].flatMap((entity) =>
      Array.from({ length: 15 }, (_, i) => `${entity}/${key}-${i}`),
    );
    return { events: [], owners };
  }
  const nodes = await explore({ own: ['card/a', 'device/b'], cases: [], read, isDrawable: () => true });

  expect(nodes.map(({ key }) => key)).toEqual(reads);
  expect(reads).toHaveLength(2 + 2 * maxPerStep);
  expect(nodes.slice(0, 2).map(({ links, omitted }) => [links.length, omitted])).toEqual([
    [6, 39],
    [6, 39],
  ]);
});
