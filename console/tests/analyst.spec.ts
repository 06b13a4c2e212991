// Every test fails on a denied request, so each page that it opens works with the role.
import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import { markup } from './seed';
import { appFile, seedApp } from './seed-app';

const name = 'desk';
const card = url('entity', { app: name, entity: 'card', key: markup });
const lists = url('app', { name, tab: 'lists' });

test.beforeAll(async ({ secured }) => {
  await seedApp(secured.client, name);
  await secured.client.call('app.v1.AppService/ApplyApp', { source: `${appFile(name)}lists: {shops: {type: string}}` });
});

test('every view that an analyst is offered works', async ({ page, signIn }) => {
  await signIn(`analyst:app/${name}`);
  await page.goto('./');
  const views = page.getByRole('navigation', { name: 'Views' }).getByRole('link');
  const titles = [
    'Grains',
    'SQL',
    'Outcomes',
    'Review queue',
    'Rules and apps',
    'Model quality',
    'Recommendations',
    'Live feed',
    'Subscriptions',
    'Dead letters',
  ];
  await expect(views).toHaveText(titles);
  async function expectWorking() {
    await expect(page.getByText('Loading…')).toHaveCount(0);
    await expect(page.getByRole('main')).not.toContainText(
      /Permission denied|New app|fraud policy|Apply…|Roll back|Send an event/,
    );
  }
  for (const title of titles) {
    await views.getByText(title).click();
    if (title === 'Live feed') await expect(panel(page, 'Messages').getByText('live', { exact: true })).toBeVisible();
    await expectWorking();
  }
  await page.goto(url('app', { name }));
  for (const tab of ['Overview', 'Versions', 'Lists', 'Entities', 'Edit']) {
    await page.getByRole('navigation', { name: 'App' }).getByText(tab).click();
    await expectWorking();
  }
  await page.getByLabel('File in YAML').fill(appFile(name).replace('100000', '250'));
  await button(page, 'Run backtest').click();
  await expect(panel(page, 'Backtest')).toContainText('The backtest has ended.');
  await expectPresentable(page, 'analyst-backtest');

  await page.goto(card);
  for (const link of ['Raw grain', 'granary.entity']) {
    await page.getByRole('link', { name: link, exact: true }).click();
    await expectWorking();
  }
});

test('an analyst changes lists, and a reader only sees them', async ({ page, signIn }) => {
  await signIn(`analyst:app/${name}`);
  await page.goto(card);
  await button(page, 'Block…').click();
  await button(page, 'Block').click();
  await expect(button(page, 'Unlist…')).toBeVisible();
  await page.goto(`${lists}&list=shops`);
  await page.getByLabel('Key to add').fill(markup);
  await button(page, 'Add…').click();
  await button(page, 'Add').click();
  await expect(button(page, `Remove ${markup}`)).toBeVisible();
  await expectPresentable(page, 'analyst-lists');

  await signIn(`read:app/${name}`, `analyst:app/${name}2`);
  for (const [address, shown] of [
    [card, 'blocked'],
    [lists, markup],
    [`${lists}&list=shops`, markup],
  ]) {
    await page.goto(address);
    await expect(page.getByRole('main')).toContainText(shown);
    await expect(page.getByRole('button').filter({ hasText: '…' })).toHaveCount(0);
  }
});
