import { button, expect, panel, test as base, url } from './fixtures';
import { markup } from './seed';
import { seedApp } from './seed-app';
import { startSingleSignOn } from './single-sign-on';

const test = base.extend<{ sso: Awaited<ReturnType<typeof startSingleSignOn>> }>({
  // eslint-disable-next-line no-empty-pattern
  sso: async ({}, use) => {
    const sso = await startSingleSignOn({ nodes: 3 });
    await use(sso);
    await sso.stop();
  },
  baseURL: ({ sso }, use) => use(sso.node.ui),
});

test('an analyst who signed in with OIDC works through a failover', async ({ page, sso, expectedFailures }) => {
  expectedFailures.push(/^401 /, /favicon/);
  const { members, client } = sso.node;
  await seedApp(client, 'sso');
  const { shards } = await client.call('v1.ClusterService/ListShards', {});
  const { nodes } = await client.call('v1.ClusterService/ListNodes', {});
  const { apiAddress } = nodes.find(({ id }: { id: string }) => id === shards[0].leader);
  const leader = members.find(({ listen }) => listen === apiAddress)!;
  const follower = members.find((member) => member !== leader)!;

  await page.goto(follower.ui + url('review', { state: 'any', key: 'p7' }));
  await button(page, 'Sign in with 127.0.0.1').click();
  await page.locator('[name=login]').fill('u1');
  await page.locator('[name=password]').fill('any');
  await button(page, 'Sign-in').click();
  await button(page, 'Continue').click();
  await panel(page, 'Cases').getByRole('link', { name: markup }).click();
  await page.getByLabel('Note').fill('Typed before the crash');

  // The verdict is sent while the shard has no leader, and the token is due for renewal.
  await leader.stop('SIGKILL');
  await page.clock.setSystemTime(Date.now() + 45 * 60_000);
  await button(page, 'Mark as fraud').click();
  const verdicts = panel(page, 'Timeline').getByRole('row').filter({ hasText: 'Typed before the crash' });
  await expect(verdicts).toHaveText([new RegExp(sso.account.name.slice(0, 3))]);
  expect(sso.received('/token')).toHaveLength(2);
  const { cases } = await follower.client.call('review.v1.ReviewService/ListCases', { source: 'app/sso' });
  expect(cases).toMatchObject([
    { id: 'p7', state: 'STATE_FRAUD', note: 'Typed before the crash' },
    { id: 'p3', state: 'STATE_OPEN' },
  ]);
  await expect(page.getByRole('alert')).toHaveCount(0);
});
