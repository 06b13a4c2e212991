import { readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import { markup } from './seed';
import { appFile, seedApp } from './seed-app';

const editor = (page: Page) => page.getByRole('textbox', { name: 'File in YAML' });

async function apply(page: Page, version: number, message = '') {
  await button(page, 'Apply…').click();
  await page.getByLabel('Message').fill(message);
  await button(page, 'Apply').click();
  await expect(page.getByText(`version ${version} is active`)).toBeVisible();
}

test.use({ viewport: { width: 1280, height: 860 } });

test('two people edit one file', async ({ page, secured, signIn, colleague, expectedFailures }) => {
  expectedFailures.push(/400 .*ApplyApp/);
  const name = 'coedited';
  const store = readFileSync(new URL('../../examples/apps/store/app.yaml', import.meta.url), 'utf8')
    .replace('app: store', `app: ${name}`)
    .replace(/^tests:.*/ms, '');
  // The ranking cart has the same two lines as similar.
  const similar = (atMost: number, stock: number) =>
    store.replace(/(\n {2}similar:\n {4}each.*?item.parent: )1(.*?stock > )0/s, `$1${atMost}$2${stock}`);
  const stored = async () => (await secured.client.call('app.v1.AppService/GetApp', { app: name })).app.active.source;
  await secured.client.call('app.v1.AppService/ApplyApp', { source: store });
  await signIn(`admin:app/${name}`);
  const other = await colleague(`admin:app/${name}`);
  for (const tab of [page, other]) await tab.goto(url('app', { name, tab: 'edit' }));

  await editor(page).fill(similar(1, 5));
  await expect(panel(page, 'Backtest')).toHaveCount(0); // the app only ranks
  await editor(other).fill(similar(2, 0));
  await apply(other, 2, markup);
  await expect(panel(page, 'Version 2 was applied after you began')).toContainText(markup);
  await expect(button(page, 'Apply…')).toBeDisabled();
  await button(page, 'Merge into my text').click();
  await apply(page, 3);
  expect(await stored()).toBe(similar(2, 5));
  await expect(other.getByText('now has the changes of version 3')).toBeVisible();

  await editor(page).fill(similar(2, 6));
  await editor(other).fill(`# theirs\n${similar(2, 7)}`);
  await apply(other, 4);
  const conflict = page.getByRole('radiogroup');
  await expect(conflict).toContainText(/stock > 6.*stock > 7/s);
  await expect(button(page, 'Merge into my text')).toBeDisabled();
  await expectPresentable(page, 'editor-conflict');
  await conflict.getByLabel('Mine').check();
  await button(page, 'Merge into my text').click();

  await other.goto(url('app', { name, tab: 'versions', version: '3' }));
  await button(other, 'Roll back…').click();
  await expect(other.getByRole('dialog')).toContainText('This replaces version 4');
  await apply(page, 5);
  await expect(other.getByText('version 5 is active')).toBeVisible();
  await expect(other.getByRole('dialog')).toContainText('Version 5 is new since you opened this dialog');
  await button(other, 'Roll back').click();
  await expect(other.getByRole('dialog')).toContainText('is at version 5, not 4');
  await expectPresentable(other, 'editor-stale-rollback');
  expect(await stored()).toBe(`# theirs\n${similar(2, 6)}`);
});

test("a person's tabs share a draft, and its dialog names the fields that it drops", async ({
  page,
  context,
  secured,
  signIn,
}) => {
  const name = 'tabbed';
  const source = `app: ${name}\nevents: {order: {fields: {card: string, shop: string}}}
entities: {card: {key: card, features: {orders: {count: order}}}}\n`;
  await secured.client.call('app.v1.AppService/ApplyApp', { source });
  await signIn(`admin:app/${name}`);
  await page.goto(url('app', { name, tab: 'edit' }));
  const [second] = await Promise.all([context.waitForEvent('page'), page.evaluate(() => void open(location.href))]);
  await expect(second.getByLabel('File in YAML')).toHaveValue(source);
  const edited = source.replace(', shop: string', '');
  await page.getByLabel('File in YAML').fill(edited);
  await expect(second.getByLabel('File in YAML')).toHaveValue(edited);
  await button(page, 'Apply…').click();
  await expect(page.getByRole('dialog')).toContainText('New events no longer store order.shop');
});

test('a script has numbered lines, and no discarded edit of it returns', async ({
  page,
  secured,
  signIn,
  expectedFailures,
}) => {
  expectedFailures.push(/400 .*ApplyApp/);
  const name = 'drafted';
  const source = `app: ${name}\nactors: {member: {file: member.star}}\n`;
  const text = `load("lib/a.star", "N")\n\ndef join(ctx):\n    return N\n`;
  const scripts = { 'member.star': text, 'lib/a.star': `${'# padding\n'.repeat(99)}N = 1\n` };
  await secured.client.call('app.v1.AppService/ApplyApp', { source, scripts });
  await signIn(`admin:app/${name}`);
  await page.goto(url('app', { name, tab: 'edit' }));
  const script = page.getByLabel('member.star in Starlark');
  await script.fill(`${text}# edited\n`);
  await editor(page).fill(source.replace('member.star', 'new.star'));
  await expect(panel(page, 'File')).toContainText('Enter the text of new.star below');
  await expect(panel(page, 'File')).not.toContainText('Error');
  await expect(panel(page, 'Unused script member.star')).toContainText('# edited');
  await expectPresentable(page, 'editor-new-script');

  await page.reload();
  await button(page, 'Discard draft…').click();
  await button(page, 'Discard').click();
  await expect(script).toHaveValue(text);
  await page.reload();
  await expect(script).toHaveValue(text);
  await expect(button(page, 'Discard draft…')).toHaveCount(0);

  await page.goto(url('app', { name, tab: 'actors', script: 'lib/a.star', line: '100' }));
  const marked = page.locator('[aria-current=location]');
  await expect(marked).toHaveText('N = 1');
  await expect(marked).toBeInViewport();
  await expectPresentable(page, 'script-line');
});

test('a backtest stays with its period and version', async ({ page, secured, signIn }) => {
  const name = 'backtested';
  await seedApp(secured.client, name);
  await signIn(`admin:app/${name}`);
  await page.goto(url('app', { name, tab: 'edit' }));
  const report = page.getByText('Tested 8 payment events');
  await editor(page).fill(appFile(name).replace('100000', '550'));
  await page.getByLabel('Period').selectOption('Last 90 days');
  await button(page, 'Run backtest').click();
  await page.getByRole('link', { name: 'p6' }).click();
  await expect(page).toHaveURL(/decision/);
  await page.goBack();
  await expect(report).toBeVisible();
  await page.getByLabel('Period').selectOption('Last day');
  await expect(report).toHaveCount(0);
  await page.getByLabel('Period').selectOption('Last 90 days');
  await expect(report).toBeVisible();
  await apply(page, 2);
  await expect(report).toHaveCount(0);
});
