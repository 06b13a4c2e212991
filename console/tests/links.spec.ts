// Follows the links that the console offers to each role. None may end in a denied request, an error or an empty page.
import type { Page } from '@playwright/test';
import { analystTest, expect } from './fixtures';
import { type Client, startSecured } from './granary';
import { seed } from './seed';
import { seedApp, send } from './seed-app';

const club = `app: club
actors:
  member: {file: member.star, state: {points: 0}}
`;
const member = `def earn(ctx, points):
    ctx.state["points"] += points
    ctx.publish({"points": points})
    ctx.after("expire", 3600, "earn", {"points": 0})

def refer(ctx):
    ctx.call("member/bob", "earn", {"points": "many"})
`;
const outlet = `app: outlet
events:
  catalog: {fields: {item: string, stock: int}, replaces: true}
  home: {fields: {visitor: string}}
lists:
  promoted: {type: string, columns: {position: int}}
entities:
  visitor: {key: visitor, features: {visits: {count: home}}}
  item: {key: item, features: {stock: {last: catalog.stock}}}
rank:
  home: {each: item, from: {current: item.stock}, pin: lists.promoted, score: item.stock}
`;

/** Adds an app that decides, one that ranks and one with actors, which has a dead letter. */
async function seedApps(client: Client) {
  await client.call('app.v1.AppService/ApplyApp', { source: club, scripts: { 'member.star': member } });
  await client.call('app.v1.AppService/ApplyApp', { source: outlet });
  await seedApp(client, 'desk');
  for (const stream of ['app.actors/club', 'app.decisions/desk', 'app.labels/desk']) {
    const subscription = { name: stream.replace(/\W/g, '-'), stream };
    await client.call('messaging.v1.SubscriptionService/CreateSubscription', { subscription });
  }
  await send(client, 'outlet', 'catalog', [{ item: 'tent', stock: 9 }]);
  await send(client, 'outlet', 'home', [{ visitor: 'ada' }]);
  const ada = { app: 'club', actor: 'member', key: 'ada' };
  await client.call('app.v1.ActorService/CallActor', { ...ada, method: 'earn', json: '{"points": 5}' });
  await client.call('app.v1.ActorService/CallActor', { ...ada, method: 'refer' });
}

// The node is this file's own, so that the links do not depend on what other tests have left.
const test = analystTest.extend({
  secured: [
    // eslint-disable-next-line no-empty-pattern
    async ({}, use) => {
      const node = await startSecured();
      await seed(node.client);
      await seedApps(node.client);
      await use(node);
      await node.stop();
    },
    { scope: 'worker', timeout: 300_000 },
  ],
});

/** The parameters that choose a screen or its source. The others only choose a row. */
const structural = ['tab', 'app', 'source', 'stream', 'entity', 'actor', 'list', 'kind'];

/** Returns what the links to one screen have in common, so that only one of them is followed. */
function shapeOf(address: URL): string {
  const view = address.pathname.slice('/ui/'.length);
  const params = [...address.searchParams].map(([name, value]) => {
    if (name === 'name') return view === 'app' ? value : value.split('/')[0];
    return structural.includes(name) ? `${name}=${value}` : name;
  });
  return [view, ...params.sort()].join(' ');
}

/** Returns a function that waits until the page has the answers to its requests, except those that never end. */
function trackRequests(page: Page) {
  const pending = new Set<unknown>();
  page.on('request', (request) => pending.add(request));
  page.on('response', (response) => pending.delete(response.request()));
  page.on('requestfailed', (request) => pending.delete(request));
  const isIdle = async () => {
    await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
    return pending.size === 0 && !(await page.getByText('Loading…').count());
  };
  return () => expect.poll(async () => (await isIdle()) && isIdle(), { intervals: [50] }).toBe(true);
}

/** Each role, with links that it must be offered. */
const roles: Record<string, RegExp[]> = {
  admin: [/^dead-letters/, /^tail .*app\.actors/, /^policy/],
  read: [/^cluster/, /^grain .*probe/, /^actor /],
  monitor: [/^cluster/],
  publish: [/^app .*club/],
  'read:account': [/^review/, /^grain .*account/],
  'read:merchant': [/^model/, /^policy/],
  'read:user': [/^grain .*user/],
  'read:user read:product': [/^recommendations user/],
  'publish:account': [/^apps/],
  'admin:probe': [/^dead-letters/],
  'read:stream/orders': [/^tail/],
  'read:app/desk': [/^entity /],
  'analyst:app/desk': [/^entity /, /^review/],
  'publish:app/desk': [/^app .*desk/],
  'admin:app/desk': [/^app .*tab=edit/],
  'analyst:app/outlet': [/^recommendations/],
  'read:app/club': [/^actor /, /^tail/],
  'publish:app/club': [/^app .*club/],
  'admin:app/club': [/^actor /, /^dead-letters/],
};

for (const [role, expected] of Object.entries(roles)) {
  test(`every link works for ${role}`, async ({ page, signIn }) => {
    test.slow();
    await signIn(...role.split(' '));
    const settled = trackRequests(page);
    await page.goto('./');
    await expect(page.getByRole('navigation', { name: 'Views' })).toBeVisible();
    // A map's iteration includes the entries that are added during it.
    const links = new Map([['', { href: page.url(), from: 'the sign-in' }]]);
    for (const { href, from } of links.values()) {
      await page.evaluate((href) => {
        history.pushState({ internal: true }, '', href);
        dispatchEvent(new PopStateEvent('popstate'));
      }, href);
      await settled();
      const main = page.getByRole('main');
      const where = `${href}, linked from ${from}`;
      expect.soft(await main.getByRole('alert').allInnerTexts(), where).toEqual([]);
      expect.soft(await main.innerText(), where).not.toMatch(/^\s*$|has no such view/);
      const offered = await page.locator('a[href]:not([download])').evaluateAll((all) => all.map(String));
      for (const address of offered.map((href) => new URL(href))) {
        const isView = address.origin === new URL(href).origin && /^\/ui\/[\w-]*$/.test(address.pathname);
        if (isView && !links.has(shapeOf(address))) links.set(shapeOf(address), { href: address.href, from: href });
      }
    }
    expect(expected.filter((shape) => ![...links.keys()].some((offered) => shape.test(offered)))).toEqual([]);
  });
}
