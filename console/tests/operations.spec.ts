// Dead letters, feeds and health. A denied request fails a test, so each link that it follows works with the role.
import type { Page } from '@playwright/test';
import { alwaysLoadEarlier, analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import type { Client } from './granary';

const script = `def later(ctx, n = 1):
    for _ in range(n):
        ctx.call("member/" + ctx.key, "crash")

def crash(ctx):
    return 1 // ctx.state["divisor"]

def fix(ctx):
    ctx.state["divisor"] = 1
    ctx.publish({"fixed": ctx.key})

def visit(ctx):
    ctx.send("visit", {"id": "v", "card": ctx.key, "cents": 2})
`;
const appFile = (app: string, cents = 'string') => `app: ${app}
events: {visit: {id: id, fields: {id: string, card: string, cents: ${cents}}}}
entities: {card: {key: card, features: {visits: {count: visit}}}}
actors: {member: {file: member.star, state: {divisor: 0}}}
`;

const apply = (client: Client, source: string) =>
  client.call('app.v1.AppService/ApplyApp', { source, scripts: { 'member.star': script } });
const call = (client: Client, app: string, key: string, method: string, object = {}) =>
  client.call('app.v1.ActorService/CallActor', { app, actor: 'member', key, method, object });
const letters = async (client: Client, app: string) =>
  (await client.call('v1.DeadLetterService/List', { kind: 'granary.actor', prefix: `${app}/` })).deadLetters ?? [];

async function crash(client: Client, app: string, keys: string[], n = 1) {
  await apply(client, appFile(app));
  for (const key of keys) await call(client, app, key, 'later', { n });
  await expect.poll(() => letters(client, app)).toHaveLength(keys.length * n);
}

test.use({ viewport: { width: 1280, height: 800 } });

const open = (page: Page, name: string) =>
  page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name }).click();
const retry = (page: Page, key: string) => page.getByRole('button', { name: new RegExp(`^Retry .*/${key}$`) });

test("an app's admin resolves the chosen dead letter while a colleague resolves others", async ({
  page,
  secured: { client },
  signIn,
  expectedFailures,
}) => {
  expectedFailures.push(/^400 .*DeadLetterService.Retry/);
  const app = 'club';
  await crash(client, app, ['ada', 'bob', 'cy', 'dee']);
  await call(client, app, 'bob', 'fix');
  const [ada, , cy] = await letters(client, app);
  const drop = ({ grain, seq }: typeof ada) => client.call('v1.DeadLetterService/Drop', { grain, seq });
  await signIn(`admin:app/${app}`);
  await page.goto('apps');
  await open(page, 'Dead letters');
  const [rows, status] = [page.locator('tbody tr'), page.getByRole('status')];

  await retry(page, 'bob').hover();
  await drop(ada);
  await expect(rows.first()).toContainText('resolved');
  await page.mouse.down();
  await page.mouse.up();
  await expect(status).toHaveText(/Applied as\s+event \d+ of .*bob/);
  await expect(rows).toContainText([/ada.*resolved/s, /bob.*resolved/s, /cy.*Retry/s, /dee.*Retry/s]);

  await page.route('**/Retry', (route) => drop(cy).then(() => route.continue()), { times: 1 });
  await retry(page, 'cy').click();
  await expect(status).toContainText(/Nothing was done.*already resolved: it was dropped/);

  await retry(page, 'dee').click();
  await expect(status).toContainText(/The retry failed.*member.star:6/s);
  await expect(status).toHaveClass(/bad/);
  await expect(rows).toHaveCount(5);
  await expectPresentable(page, 'dead-letters-of-app');
  await page.getByRole('heading', { level: 1 }).hover();
  await expect(rows).toHaveText([/dee/]);

  await rows.getByRole('link').first().click();
  await panel(page, 'Events').getByRole('row', { name: 'Call failed' }).getByRole('link').click();
  await expect(panel(page, /^Event \d+: Call/).getByRole('link', { name: 'member.star:6' })).toBeVisible();
  await expect(panel(page, /^Event \d+: Call/)).toContainText('granary.outlet');
  await expect(page.getByRole('link', { name: /granary.outlet|Send an event/ })).toHaveCount(0);
  await expectPresentable(page, 'grain-failed-call');
  await open(page, 'Grains');
  await page.getByLabel('Key', { exact: true }).fill('member/d');
  await expect(rows).toHaveText([/club.member.dee/]);
  await expectPresentable(page, 'grains-of-app');
});

test('dead letters are paged across the apps of a role, and filtered by app', async ({ page, secured, signIn }) => {
  await crash(secured.client, 'many', ['ada'], 52);
  await crash(secured.client, 'few', ['bob']);
  await signIn('read:app/many', 'read:app/few', 'read:probe');
  await page.goto('dead-letters');
  const rows = page.locator('tbody tr');
  await expect(rows).toHaveCount(50);
  await expect(rows.getByRole('button')).toHaveCount(0);
  await button(page, 'Next').click();
  await expect(rows).toHaveText([/many/, /many/, /few/]);
  await page.getByRole('combobox', { name: 'App' }).selectOption('few');
  await expect(rows).toHaveText([/few/]);
});

test('a retried request reports its own result', async ({ page, secured: { client }, signIn }) => {
  const app = 'resent';
  await apply(client, appFile(app, 'bool'));
  await call(client, app, 'ada', 'visit');
  await signIn(`admin:app/${app}`);
  await page.goto('dead-letters');
  await retry(page, 'ada').click();
  await expect(page.getByRole('status')).toContainText(/The request failed again.*cents/s);
  await expect(page.getByRole('status')).toHaveClass(/bad/);

  await apply(client, appFile(app, 'int'));
  await retry(page, 'ada').click();
  await expect(page.getByRole('status')).toContainText('The request succeeded');
  expect(await letters(client, app)).toEqual([]);
});

test("an app's reader follows a subscription to its feed, and on to the actor", async ({ page, secured, signIn }) => {
  const app = 'fed';
  await apply(secured.client, appFile(app));
  for (const key of ['ada', 'bob']) await call(secured.client, app, key, 'fix');
  const streams = [`app.decisions/${app}`, `app.actors/${app}`];
  for (const [i, stream] of streams.entries()) await secured.cli('subscription', 'create', `s${i}`, '--stream', stream);
  await alwaysLoadEarlier(page);
  await signIn(`read:app/${app}`);
  for (const stream of streams) {
    await page.goto('subscriptions');
    await page.getByRole('link', { name: stream }).click();
    await expect(panel(page, 'Messages').getByText('live', { exact: true })).toBeVisible();
  }
  await expect(page.getByRole('option')).toHaveText([`app.actors/${app}`, `app.decisions/${app}`, `app.labels/${app}`]);
  const keys = panel(page, 'Messages').getByRole('link');
  await expect(keys).toHaveCount(2);
  await page.getByLabel('Key prefix').fill('member/a');
  await expect(keys).toHaveText(['member/ada']);
  await expectPresentable(page, 'feed-of-actors');
  await keys.click();
  await expect(panel(page, 'State')).toContainText('divisor: 1');
});

test('a publisher is offered only the form for events', async ({ page, signIn }) => {
  await signIn('publish:account');
  await page.goto('grains');
  await expect(page.getByRole('navigation', { name: 'Views' }).getByRole('link')).toHaveText(['Grains', /apps/]);
  await page.getByLabel('Key', { exact: true }).fill('1');
  await button(page, 'Open').click();
  await expect(button(page, 'Send event')).toBeVisible();
  await expect(page.getByRole('navigation', { name: 'Grain' }).getByRole('link')).toHaveText(['Send an event']);
});

test('an event whose response was lost keeps its id on other tabs', async ({ page, secured, signIn }) => {
  const grain = 'account/once';
  await signIn('admin:account');
  await page.goto(url('grain', { name: grain, tab: 'event', type: 'Charged' }));
  await page.getByLabel('Edit as JSON').check();
  await page.getByRole('textbox').fill('{"transactionId": "t", "merchant": "m", "amountCents": 5, "currency": "EUR"}');
  await page.route('**/Ask', (route) => route.fetch().then(() => route.abort('aborted')), { times: 1 });
  await button(page, 'Send event').click();
  await expect(button(page, 'Repeat event')).toBeVisible();
  await page.getByRole('link', { name: 'Timeline' }).click();
  await page.getByRole('link', { name: 'Send an event' }).click();
  await expectPresentable(page, 'grain-unconfirmed');
  await button(page, 'Repeat event').click();
  await expect(panel(page, 'Response')).toContainText('Applied as event 1.');
  const { records } = await secured.client.call('v1.GrainService/History', { grain });
  expect(records.filter(({ type }: { type: string }) => type.endsWith('.Charged'))).toHaveLength(1);
});

test('health tells warnings, a degraded cluster and an outage apart', async ({ page, secured, signIn }) => {
  await crash(secured.client, 'troubled', ['ada']);
  await signIn('read');
  await page.goto('cluster');
  const [health, badge] = [panel(page, 'Health').getByRole('status'), page.getByRole('banner').locator('.badge')];
  const warning = panel(page, 'Needs attention').getByRole('row', { name: 'troubled' });
  await expect(warning).toContainText('fix the cause, then retry');
  await expect(health).toHaveClass(/warn/);
  await expect(badge).toHaveText('needs attention');
  await expectPresentable(page, 'cluster-warning');
  await warning.getByRole('link').click();
  await expect(page.locator('tbody tr')).toHaveText([/troubled/]);

  await open(page, 'Cluster');
  const degraded = { health: 'CLUSTER_HEALTH_DEGRADED', sentence: 'degraded', nodeId: '1', shards: 4, shardsLed: 4 };
  for (const [change, text, tone] of [
    [{ shardsLed: 3 }, 'shards unavailable', /bad/],
    [{}, 'degraded', /warn/],
    [{ warnings: [{ condition: 'quorum_lost' }] }, 'shards unavailable', /bad/],
  ] as const) {
    await page.route('**/*.ClusterService/Status', (route) => route.fulfill({ json: { ...degraded, ...change } }));
    await expect(badge).toHaveText(text);
    await expect(health).toHaveClass(tone);
  }
});
