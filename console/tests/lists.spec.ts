// Two people work on the lists of one app.
import type { Page } from '@playwright/test';
import { analystTest as test, button, expect, expectPresentable, panel, screenshot, url } from './fixtures';
import type { Client } from './granary';
import { send } from './seed-app';

const app = 'pair';
const role = `analyst:app/${app}`;
const source = (name: string) => `app: ${name}
events:
  payment: {fields: {id: string, device: string, country: string, cents: int}, id: id}
decide:
  payment: {rules: [{name: large, when: cents > 100, then: review}]}
entities:
  device: {key: device, features: {payments: {count: payment}}}
lists:
  limits: {type: string, ignore_case: true, columns: {limit: int, note: string}}
`;
const limits = url('app', { name: app, tab: 'lists', list: 'limits' });
const refused = /400 .*(ChangeLists|EditList|ReplaceList)/;

const dialog = (page: Page) => page.getByRole('dialog');
const cells = (page: Page, key: string) => panel(page, 'Rows').getByRole('row', { name: key }).getByRole('cell');
const call = (client: Client, method: string, message: object) =>
  client.call(`app.v1.AppService/${method}`, { app, ...message });
const storedKeys = async (client: Client) =>
  (await call(client, 'GetListRows', { list: 'limits' })).rows.map(({ key }: { key: string }) => key);

async function choose(page: Page, ...lines: string[]) {
  const buffer = Buffer.from(lines.join('\n'));
  await dialog(page).getByLabel('File').setInputFiles({ name: 'a.csv', mimeType: 'text/csv', buffer });
}

async function startReplacing(page: Page, ...rows: string[]) {
  await button(page, 'Replace from a file…').click();
  await choose(page, 'key,limit,note', ...rows);
}

test.beforeAll(async ({ secured: { client } }) => {
  await client.call('app.v1.AppService/ApplyApp', { source: source(app) });
  await send(client, app, 'payment', [{ id: 'p1', device: 'd1', cents: 500 }]);
});

test.beforeEach(async ({ secured: { client }, signIn, expectedFailures }) => {
  await call(client, 'ReplaceList', { list: 'limits', rows: [{ key: 'br', json: '{"limit":100,"note":"old"}' }] });
  await signIn(role);
  expectedFailures.push(refused);
});

test('Allow does not lift an unseen block, and open screens follow', async ({ page, colleague }) => {
  const other = await colleague(role);
  await other.goto(url('decision', { app, event: 'payment', id: 'p1' }));
  await page.goto(url('entity', { app, entity: 'device', key: 'd1' }));
  await button(page, 'Allow…').click();
  await dialog(page).getByLabel('Duration').selectOption('For a day');

  await button(other, 'Block device d1').click();
  await button(other, 'Block').click();
  await expect(page.locator('.badge.bad')).toHaveText('blocked');
  await button(page, 'Allow').click();
  await expect(dialog(page).getByRole('alert')).toContainText(/d1 is now blocked\. The last change was by .*colleague/);
  await expect(dialog(page)).toContainText('Allow lifts that block');
  await expect(dialog(page).getByLabel('Duration')).toHaveValue('24');
  await screenshot(page, 'list-block-conflict');

  await button(page, 'Allow').click();
  await expect(other.getByText('allowed until')).toBeVisible();
});

test('a change of one column keeps the others, also those of a colleague', async ({ page, colleague }) => {
  const other = await colleague(role);
  for (const tab of [page, other]) {
    await tab.goto(limits);
    await button(tab, 'Edit br').click();
  }
  await dialog(page).getByLabel('note').fill('mine');
  await dialog(other).getByLabel('limit').fill('50');
  await other.keyboard.press('Enter');
  await expect(dialog(other)).toHaveCount(0);
  await button(page, 'Save').click();
  await expect(dialog(page).getByRole('alert')).toContainText(/br now has limit “50”, note “old”.* by .*colleague/);
  await expect(dialog(page).getByLabel('limit')).toHaveValue('50');
  await expectPresentable(page, 'list-row-conflict');
  await button(other, 'Remove br').click();
  await button(page, 'Save').click();
  await expect(dialog(page)).toHaveCount(0); // the rows may show the change before the save has returned
  await expect(cells(page, 'br')).toContainText(['br', '50', 'mine']);
  await button(other, 'Remove').click();
  await expect(dialog(other).getByRole('alert')).toContainText('note “mine”');
  await button(other, 'Cancel').click();

  await page.getByLabel('Key to add').fill('BR');
  await page.getByLabel('note').fill('added');
  await button(page, 'Add…').click();
  await button(page, 'Add').click();
  await expect(dialog(page)).toContainText('The key already has a row');
  await button(page, 'Add').click();
  await expect(cells(other, 'br')).toContainText(['br', '50', 'added']);
});

test('a file does not replace an unseen row, and is counted as it is stored', async ({ page, colleague, secured }) => {
  const other = await colleague(role);
  for (const tab of [page, other]) await tab.goto(limits);
  await startReplacing(page, ...Array.from({ length: 2300 }, (_, i) => `k${i},${i === 2199 ? 'ten' : i},`));
  await button(page, 'Replace').click();
  await expect(dialog(page).getByRole('alert')).toContainText('Row 2,200 (line 2,201): key "k2199": limit must be');

  await other.getByLabel('Key to add').fill('fr');
  await button(other, 'Add…').click();
  await button(other, 'Add').click();
  await expect(dialog(other)).toHaveCount(0);
  await choose(page, 'key,limit,note', 'a,1,', 'b,2,', 'A,3,', 'c,4,');
  await expect(dialog(page)).toContainText('3 rows, starting with a. The file has 1 repeat');
  await button(page, 'Replace').click();
  await expect(dialog(page).getByRole('alert')).toContainText(/now has 2 rows\. The last change was by .*colleague/);
  await screenshot(page, 'list-file-conflict');
  expect(await storedKeys(secured.client)).toEqual(['br', 'fr']);
  await button(page, 'Replace').click();
  await expect(page.getByText('Stored 3 rows.')).toBeVisible();
  await expect(panel(other, 'Rows')).toContainText('3 rows');
});

test('an upload can be cancelled until its last request, and not after it', async ({
  page,
  secured,
  expectedFailures,
}) => {
  const held: { more?: boolean; pass: () => Promise<void>; lose: () => Promise<void> }[] = [];
  await page.goto(url('app', { name: app, tab: 'lists' }));
  await page.route('**/ReplaceList', (route) => {
    const lose = () => route.fetch().then(() => route.abort());
    held.push({ more: route.request().postDataJSON().more, pass: () => route.continue(), lose });
  });
  const next = async () => (await expect.poll(() => held.length).toBe(1), held.pop()!);

  const cancels = [() => button(page, 'Cancel').click(), () => page.keyboard.press('Escape'), () => page.goBack()];
  for (const cancel of cancels) {
    await page.getByRole('link', { name: 'limits' }).click();
    await startReplacing(page, 'de,1,');
    await button(page, 'Replace').click();
    const request = await next();
    expect(request.more).toBe(true);
    const aborted = page.waitForEvent('requestfailed', (failed) => failed.url().endsWith('ReplaceList'));
    await cancel();
    await aborted;
    await expect(dialog(page)).toHaveCount(0);
  }
  expect(held).toEqual([]);
  expect(await storedKeys(secured.client)).toEqual(['br']);

  await page.getByRole('link', { name: 'limits' }).click();
  await startReplacing(page, 'de,1,');
  await button(page, 'Replace').click();
  const first = await next();
  await screenshot(page, 'list-uploading');
  await first.pass();
  const last = await next();
  await expect(button(page, 'Cancel')).toBeDisabled();
  for (let i = 0; i < 3; i++) await page.keyboard.press('Escape');
  await expect(dialog(page)).toContainText('can no longer be cancelled');
  expectedFailures.push(/ERR_FAILED .*ReplaceList/);
  await last.lose();
  await expect(dialog(page)).toContainText('may have taken effect');
  await expect(button(page, 'Close')).toBeEnabled();
  await screenshot(page, 'list-in-doubt');
  await page.unroute('**/ReplaceList');
  await button(page, 'Replace').click();
  await expect(page.getByText('Stored 1 row.')).toBeVisible();
});

test('the lists that a pending version waits for can be loaded or left empty', async ({ page, secured, signIn }) => {
  const name = 'waiting';
  const apply = (source: string) => secured.client.call('app.v1.AppService/ApplyApp', { source });
  await apply(source(name));
  await send(secured.client, name, 'payment', [{ id: 'p1', device: 'd1', country: 'br', cents: 5 }]);
  await apply(`${source(name).replace('{payments:', '{risk: {sum: payment.weight}, payments:')}
  risky: {type: string}
  safe: {type: string}
derive: {weight: "country in lists.risky && !(country in lists.safe) ? cents : 0"}`);
  await signIn(`analyst:app/${name}`);
  await page.goto(url('app', { name }));
  await page.getByRole('link', { name: 'the rows of risky' }).click();
  await expect(page.getByText('Version 2 waits for the rows of this list')).toBeVisible();
  await expectPresentable(page, 'list-awaited');
  await button(page, 'Replace from a file…').click();
  await choose(page, 'br');
  await button(page, 'Replace').click();
  await page.getByRole('link', { name: 'safe needs rows' }).click();
  await button(page, 'Leave it empty…').click();
  await button(page, 'Leave empty').click();
  await expect(page.getByText('version 2 is active')).toBeVisible();
});
