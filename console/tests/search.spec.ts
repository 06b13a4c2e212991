import type { Page } from '@playwright/test';
import { button, expect, expectPresentable, panel, test, url } from './fixtures';
import type { Client } from './granary';
import { markup } from './seed';
import { send } from './seed-app';

const source = (app: string) => `app: ${app}
events:
  payment: {fields: {id: string, card: string, device: string, cents: int}, id: id}
  refund: {fields: {id: string, card: string}, id: id}
  signup: {fields: {id: string, card: string}, id: id}
entities:
  card: {key: card, features: {tries: {count: payment}}}
  device: {key: device, features: {cards: {distinct: payment.card}}}
labels: {fraud: {of: payment}, fake: {of: signup}}
decide:
  payment:
    rules:
      - {name: large, when: cents >= 1000, then: review}
      - {name: tiny, when: cents < 10, then: decline, shadow: true}
  refund: {otherwise: approve}`;

const apply = (client: Client, app: string) => client.call('app.v1.AppService/ApplyApp', { source: source(app) });
const heading = (page: Page) => page.getByRole('heading', { level: 1 });

async function search(page: Page, text: string) {
  await page.getByRole('searchbox', { name: 'Search all apps' }).fill(text);
  await page.keyboard.press('Enter');
}

test.beforeEach(({ expectedFailures }) => void expectedFailures.push(/^404 .*ExplainDecision/));

test('the search box finds decisions and entities in every app', async ({ page, demo, expectedFailures }) => {
  const shared = `shared ${markup}`;
  await apply(demo.client, 'north');
  await apply(demo.client, 'south');
  await send(demo.client, 'north', 'payment', [
    { id: 'n-approved', card: 'n-card', device: 'n-device', cents: 5 },
    { id: shared, card: 'n-card', cents: 5000 },
    { id: '..', card: 'n-card', cents: 50 },
  ]);
  await send(demo.client, 'north', 'refund', [{ id: shared, card: 'n-card' }]);
  await send(demo.client, 'north', 'fraud_label', [{ id: 'n-approved' }]);
  await send(demo.client, 'south', 'signup', [{ id: 's-undecided', card: 's-card' }]);
  await send(demo.client, 'south', 'payment', [{ id: 's-1', card: shared, cents: 50 }]);

  await page.goto('subscriptions');
  await search(page, ' n-approved ');
  await expect(heading(page)).toHaveText('north/payment/n-approved');
  await expect(panel(page, 'Decision')).toContainText(/Outcome\s*approve.*The default outcome/s);
  await expect(panel(page, 'Labels')).toContainText(/fraud\s*true/);
  await expect(panel(page, 'Rules of version 1').locator('tbody tr')).toHaveText([
    /large.*no match/s,
    /tiny.*matched/s,
  ]);
  await expect(panel(page, 'Rules of version 1')).toContainText('the outcome would be decline');
  await expect(panel(page, 'Neighbourhood')).toContainText(/n-card\s*1 fraud.*n-device\s*1 fraud/s);
  await expect(panel(page, 'Neighbourhood')).not.toContainText('Incomplete');
  await expectPresentable(page, 'decision');
  await page.goBack();
  await expect(page).toHaveURL(/subscriptions$/);

  await search(page, '..');
  await expect(heading(page)).toHaveText('north/payment/..');
  await search(page, 's-undecided');
  await expect(panel(page, 'Event')).toContainText('stored without a decision');
  await search(page, 'n-device');
  await expect(heading(page)).toHaveText('north/device/n-device');

  await search(page, shared);
  await expect(panel(page, 'Matches').getByRole('status')).toContainText('Searched');
  await expect(panel(page, 'Matches').locator('tbody tr')).toHaveText([
    /^payment shared <img.*Decision\s*north\s*review/,
    /^refund shared <img.*Decision\s*north\s*approve/,
    /^card shared <img.*Entity\s*south/,
  ]);
  await expectPresentable(page, 'search');
  await page.getByRole('link', { name: `payment ${shared}` }).click();
  await expect(panel(page, 'Decision')).toContainText('cents >= 1000');
  await page.getByRole('link', { name: 'Find in the review queue' }).click();
  await expect(panel(page, 'Cases').locator('tbody tr')).toHaveCount(1);

  await page.goto(`decision/north/refund/${encodeURIComponent(shared)}`);
  await expect(heading(page)).toHaveText(`north/refund/${shared}`);
  await expect(panel(page, 'Decision')).toContainText('approve');
  await page.goto(url('decision', { app: 'north', event: 'payment', id: 'never-sent' }));
  await expect(page.getByRole('alert')).toContainText('no payment with the id "never-sent" is known');

  expectedFailures.push(/^400 .*(ExplainDecision|GrainService.Get)/);
  for (const text of ['never-sent', 'x'.repeat(3000)]) {
    await search(page, text);
    await expect(heading(page)).toContainText(text);
    await expect(panel(page, 'Matches')).toContainText('No decision has this id and no entity or actor has this key');
  }
});

test('a search that could not ask an app says so', async ({ page, demo }) => {
  await apply(demo.client, 'east');
  await apply(demo.client, 'west');
  await send(demo.client, 'east', 'payment', [{ id: 'e-1', card: 'e-card', cents: 50 }]);
  await send(demo.client, 'west', 'payment', [{ id: 'w-1', card: 'w-card', cents: 50 }]);
  const unavailable = { status: 503, json: { code: 'unavailable', message: 'shard 3 has no leader' } };
  const summary = panel(page, 'Matches').getByRole('status');

  // In the demo, every shard is on every node, so one cannot fail alone.
  for (const method of ['GetApp', 'Get', 'ExplainDecision']) {
    await page.unrouteAll({ behavior: 'wait' });
    await page.route(`**/${method}`, (route) =>
      route.request().postData()?.includes('west') ? route.fulfill(unavailable) : route.fallback(),
    );
    await page.goto(url('search', { q: 'e-1' }));
    await expect(summary).toContainText('The search is incomplete');
    await expect(page.getByRole('alert')).toContainText('Could not search all of west: shard 3 has no leader');
    await expect(page.getByRole('link', { name: 'payment e-1' })).toBeVisible();
  }
  await search(page, 'w-1');
  await expect(heading(page)).toContainText('w-1');
  await expect(summary).toContainText('The search is incomplete');
  await expectPresentable(page, 'search-incomplete');
  await page.unrouteAll({ behavior: 'wait' });
  await button(page, 'Try again').click();
  await expect(heading(page)).toHaveText('west/payment/w-1');

  await page.route('**/ListApps', (route) => route.fulfill(unavailable));
  await search(page, 'w-1');
  await expect(summary).toContainText('none was searched');
});

test("an entity's events come before its charts, and link to their decisions", async ({ page, demo }) => {
  await apply(demo.client, 'linked');
  const events = [
    { id: markup, card: 'l-card', device: 'l-device', cents: 50 },
    { card: 'l-card', device: 'l-device', cents: 77 },
  ];
  const { decisions } = await send(demo.client, 'linked', 'payment', events);

  for (const [entity, key] of Object.entries({ card: 'l-card', device: 'l-device' })) {
    for (const { id } of decisions) {
      await page.goto(url('entity', { app: 'linked', entity, key }));
      await expect(page.getByRole('heading', { level: 2 })).toHaveText([/now/, 'Recent events', /over time/]);
      await panel(page, 'Recent events').getByRole('link', { name: id }).click();
      await expect(panel(page, 'Decision')).toContainText(`payment ${id} at`);
    }
  }
});

test('an entity whose key was changed is found and drawn', async ({ page, demo }) => {
  const app = 'rekeyed';
  const call = (method: string, message: object) => demo.client.call(`app.v1.AppService/${method}`, message);
  await call('ApplyApp', { source: source(app).replace('device: {key: device', 'device: {key: cents') });
  await apply(demo.client, app);
  const device = async () => (await call('GetApp', { app })).app.active.spec.entities[1];
  await expect.poll(device).toHaveProperty('generation', 1);
  const payments = ['ann', 'bob'].map((card) => ({ id: `r-${card}`, card, device: 'r-device', cents: 50 }));
  await send(demo.client, app, 'payment', payments);

  await page.goto(url('search', { q: 'r-device' }));
  await panel(page, 'Recent events').getByRole('link', { name: 'r-ann' }).click();
  await expect(panel(page, 'Neighbourhood').getByRole('link')).toHaveText(['ann', 'r-device', 'bob']);
});

test('a renamed entity is found with its earlier events', async ({ page, demo }) => {
  const app = 'renamed';
  await apply(demo.client, app);
  await send(demo.client, app, 'payment', [{ id: 'r-1', card: 'r-card', device: 'r-device', cents: 50 }]);
  await demo.client.call('app.v1.AppService/ApplyApp', { source: source(app).replace('  card: {', '  wallet: {') });

  await page.goto('subscriptions');
  await search(page, 'r-card');
  await expect(heading(page)).toHaveText(/renamed\/\s*wallet\s*\/r-card/);
  await expect(page.getByRole('link', { name: 'r-1' }).first()).toBeVisible();

  await page.goto(url('app', { name: app, tab: 'entities', entity: 'wallet' }));
  await page.getByRole('link', { name: 'r-card' }).click();
  await expect(page).toHaveURL(/entity=wallet/);

  await page.goto(url('grain', { name: `granary.entity/${app}/card/r-card` }));
  await page.getByRole('link', { name: 'Entity page' }).click();
  await expect(page).toHaveURL(/entity=wallet/);
  await expect(page.getByRole('alert')).toHaveCount(0);
});
