import type { Page } from '@playwright/test';
import { button, expect, expectPresentable, panel, test, url } from './fixtures';
import type { Client } from './granary';
import { markup } from './seed';
import { appFile, bigCents, seedApp } from './seed-app';

const editor = (page: Page) => page.getByRole('textbox', { name: 'File in YAML' });
const dialog = (page: Page) => page.getByRole('dialog');
const row = (page: Page, title: string, text: string) => panel(page, title).getByRole('row').filter({ hasText: text });
const apply = (client: Client, source: string) => client.call('app.v1.AppService/ApplyApp', { source });

async function edit(page: Page, from: string, to: string) {
  await expect(editor(page)).toHaveValue(/\w/);
  await editor(page).fill((await editor(page).inputValue()).replace(from, () => to));
}

/** Presses the button that proposes a version, and then the one of its dialog, by keyboard. */
async function confirm(page: Page, verb: string, confirmation = verb) {
  await expect(button(page, `${verb}…`)).toBeEnabled();
  await button(page, `${verb}…`).press('Enter');
  await dialog(page).getByRole('button', { name: confirmation, exact: true }).press('Enter');
}

test.beforeAll(({ demo }) => seedApp(demo.client, 'rates'));

test('an app is created, and never over another', async ({ page, expectedFailures }) => {
  expectedFailures.push(/400 .*ApplyApp/);
  await page.goto('apps');
  await expect(row(page, 'Apps', 'rates')).toContainText('card, device');
  await expectPresentable(page, 'apps');
  await button(page, 'New app').click();
  await edit(page, 'app: cards', 'app: rates');
  await expect(panel(page, 'File')).toContainText('rates already exists');
  await expect(button(page, 'Create…')).toBeDisabled();
  await expectPresentable(page, 'new-app');
  await edit(page, 'app: rates', 'app: created');
  await confirm(page, 'Create');
  await expect(page).toHaveURL(/app\?name=created$/);
  await expect(panel(page, 'Rules of payment')).toContainText('burst');
});

test('hit rates show shadow rules beside live ones', async ({ page }) => {
  await page.goto('app?name=rates');
  await expect(row(page, 'Outcomes of payment', 'approve')).toHaveText(/approve\s*6\s*75%\s*5\s*62.5%\s*1\s*\/ 0/);
  await expect(row(page, 'Rules of payment', 'large')).toHaveText(/decline\s*1\s*12.5%/);
  await expect(row(page, 'Rules of payment', 'ring')).toContainText('Would change 1 × approve');
  await expect(panel(page, 'Model own on payment')).toContainText('Not trained yet');
  await expectPresentable(page, 'app');
});

test('an edit is checked, backtested, kept as a draft, applied and rolled back', async ({
  page,
  demo,
  expectedFailures,
}) => {
  expectedFailures.push(/400 .*ApplyApp/);
  await seedApp(demo.client, 'edited');
  await page.goto('app?name=edited&tab=edit');
  await edit(page, 'cents: int', 'cents: itn');
  await button(page, 'Line 4, column 73').click();
  await page.keyboard.type('int');
  await expect(editor(page)).toHaveValue(appFile('edited'));

  await edit(page, 'app: edited', 'app: rates');
  await expect(panel(page, 'File')).toContainText('this is the file of edited, not of rates');
  await edit(page, 'app: rates', 'app: edited');
  await edit(page, 'cents > 100000', 'cents > 550');
  await page.getByRole('link', { name: 'Lists' }).click();
  await page.goto('app?name=edited&tab=edit');
  const changes = panel(page, 'Changes to version 1');
  await expect(changes.getByRole('insertion')).toContainText('cents > 550');
  await expect(changes.getByRole('listitem')).toHaveText([/change\s*rule\s*payment.large/]);

  await page.route('**/BacktestApp', () => {}, { times: 1 });
  const started = page.waitForRequest('**/BacktestApp');
  await button(page, 'Run backtest').click();
  await started;
  await button(page, 'Cancel backtest').click();
  await expect(panel(page, 'Backtest')).toContainText('was canceled');
  await button(page, 'Run backtest').click();
  await expect(row(page, 'Backtest', 'approve → decline')).toHaveText(/large was changed.\s*1\s*12.5%.*p6/s);
  await expectPresentable(page, 'app-edit');

  await edit(page, '      shops: {last: payment.shop, n: 2}\n', '');
  await expect(panel(page, 'Backtest')).toContainText('The file has changed');
  await confirm(page, 'Apply', 'Discard and apply');
  await expect(page.getByText('version 2 is active')).toBeVisible();
  await expect(button(page, 'Discard draft…')).toHaveCount(0);

  await page.getByRole('link', { name: 'Versions' }).click();
  await page.getByRole('link', { name: 'Version 1' }).click();
  await expect(panel(page, 'Changes to version 2')).toContainText(/card.shops\s*backfill/);
  await expectPresentable(page, 'app-versions');
  await confirm(page, 'Roll back');
  await expect(page.getByText('version 3 is active')).toBeVisible();
  await page.getByRole('link', { name: 'Edit', exact: true }).click();
  await expect(editor(page)).toHaveValue(appFile('edited'));
});

test('two editors do not overwrite each other', async ({ page, demo, expectedFailures }) => {
  expectedFailures.push(/400 .*ApplyApp/);
  const file = appFile('shared');
  await apply(demo.client, file);
  await page.goto('app?name=shared&tab=edit');
  await edit(page, 'cents > 100000', 'cents > 5');
  await expect(button(page, 'Apply…')).toBeEnabled();
  await button(page, 'Apply…').click();
  const theirs = file.replace('events:', '# theirs\nevents:');
  await apply(demo.client, theirs);
  await dialog(page).getByRole('button', { name: 'Apply' }).click();
  await expect(dialog(page)).toContainText('is at version 2, not 1');
  await page.keyboard.press('Escape');

  await expect(panel(page, 'Version 2 was applied after you began')).toContainText('# theirs');
  await expectPresentable(page, 'app-conflict');
  await expect(button(page, 'Apply…')).toBeDisabled();
  await button(page, 'Merge into my text').click();
  await confirm(page, 'Apply');
  await expect(page.getByText('version 3 is active')).toBeVisible();
  await expect(editor(page)).toHaveValue(theirs.replace('cents > 100000', 'cents > 5'));
});

test('a backfill shows its progress', async ({ page }) => {
  await page.route('**/GetApp', async (route) => {
    const { app } = await (await route.fetch()).json();
    const backfill = { features: ['card.new'], events: '1200', fraction: 0.4, startTime: app.active.applyTime };
    await route.fulfill({ json: { app: { ...app, pending: { ...app.active, number: 2 }, backfill } } });
  });
  await page.goto('app?name=rates');
  await expect(panel(page, 'Backfill of version 2')).toContainText(/40%, 1,200 events\s*Filling card.new/);
  await expectPresentable(page, 'app-backfill');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test('an entity has exact features, their past and its events, and can be blocked', async ({ page, demo }) => {
  await seedApp(demo.client, 'listed');
  await page.goto('app?name=listed&tab=entities');
  await page.getByRole('searchbox', { name: 'Key' }).fill('<img');
  await expect(page.getByRole('link', { name: markup })).toBeVisible();
  await expectPresentable(page, 'app-entities');
  await page.getByRole('link', { name: markup }).click();
  await expect(row(page, 'Features now', 'largest')).toContainText(
    `${(BigInt(bigCents) / 100n).toLocaleString('en-US')}.${bigCents.slice(-2)}`,
  );
  await expect(row(page, 'Recent events', bigCents)).toContainText(/decline\s*by large/);
  await expect(row(page, 'Recent events', 'p1').getByRole('list', { name: 'Labels' })).toHaveText('fraud');
  await expect(panel(page, 'Features over time').getByRole('row').filter({ hasText: 's2, s1' })).toHaveCount(1);
  await expectPresentable(page, 'entity');

  await button(page, 'Block…').click();
  await dialog(page).getByLabel('Duration').selectOption('For a day');
  await dialog(page).getByRole('button', { name: 'Block' }).click();
  await expect(page.getByText(/blocked\s*until/)).toBeVisible();
  const events = [JSON.stringify({ card: markup, cents: 1 })];
  const sent = await demo.client.call('app.v1.AppService/SendEvents', {
    app: 'listed',
    event: 'payment',
    events,
    batchId: 'b',
  });
  expect(sent.decisions[0].rule).toBe('block_list');

  // The device does not own its events.
  await page.getByRole('link', { name: 'phone' }).first().click();
  await expect(row(page, 'Recent events', 'p8').getByRole('link', { name: 'bob' })).toBeVisible();
  await page.getByRole('link', { name: 'Raw grain' }).click();
  await page.getByRole('link', { name: 'Entity page' }).click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('listed/device/phone');
  await page.getByRole('link', { name: 'payment', exact: true }).click();
  await expect(panel(page, 'Result')).toContainText('bob');

  await page.goto('app?name=listed&tab=lists');
  await page.getByLabel('Entity or field').selectOption('shop');
  await page.getByLabel('Key to list').fill('s1');
  await confirm(page, 'Allow');
  await expect(row(page, 'Blocked and allowed keys', 's1')).toContainText('allowed');
  await expectPresentable(page, 'app-lists');
  await button(page, `Unlist card ${markup}`).click();
  await dialog(page).getByRole('button', { name: 'Unlist' }).click();
  await expect(row(page, 'Blocked and allowed keys', markup)).toHaveCount(0);
});

test('the fraud policy is edited, counted and rolled back', async ({ page, demo }) => {
  await page.goto('policy?tab=edit');
  await edit(
    page,
    'rules:\n',
    `rules:\n  - {name: ${JSON.stringify(markup)}, when: acount == "ruled", outcome: review}\n`,
  );
  await expect(panel(page, 'File')).toContainText(/Line 9, column \d+\s*Error:\s*bad condition/);
  await expectPresentable(page, 'policy-edit');
  await edit(page, 'acount', 'account');
  await confirm(page, 'Apply');
  await expect(dialog(page)).toHaveCount(0);

  const json = { transactionId: 'ruled', merchant: 'm', amountCents: 100 };
  await demo.client.publish([{ grain: 'account/ruled', type: 'Authorize', json }]);
  await page.getByRole('link', { name: 'Overview' }).click();
  await expect(row(page, 'Rules', markup).getByRole('cell').nth(1)).toHaveText(/^\s*1\s/);
  await expectPresentable(page, 'policy');

  await page.getByRole('link', { name: 'Versions' }).click();
  await page.getByRole('link', { name: 'Version 0' }).click();
  await expect(page.getByRole('deletion').first()).toContainText('onerror');
  await confirm(page, 'Roll back');
  await expect(page.getByText('version 2 is active')).toBeVisible();
  expect(JSON.stringify(await demo.client.query('granary.policy/fraud', 'GetPolicy'))).not.toContain('onerror');

  await page.goto('review');
  await expect(page.getByLabel('Select ruled')).toBeVisible();
  await page.getByLabel('Rule', { exact: true }).fill(markup);
  await expect(panel(page, 'Cases').locator('tbody tr')).toHaveCount(1);
  await panel(page, 'Cases').getByRole('link', { name: 'ruled' }).click();
  await expect(panel(page, 'Decision')).toContainText(`The rule ${markup}`);
});

test('a built-in state shows money and times, and its raw JSON on request', async ({ page, demo }) => {
  const time = new Date(2026, 0, 2, 3, 4, 5).toISOString();
  const json = { transactionId: 't', merchant: 'm', amountCents: 1234, currency: 'EUR' };
  await demo.client.publish([
    { grain: 'account/plain', type: 'Charged', time, json },
    { grain: 'account/plain', type: 'Charged', time, json: { ...json, transactionId: 'u', currency: 'JPY' } },
  ]);
  await page.goto(url('grain', { name: 'account/plain', seq: '2' }));
  await expect(panel(page, 'State')).toContainText(/max amount\s*12.34 EUR\s*first at\s*2026-01-02 03:04:05/);
  await expect(panel(page, 'Event 2: Charged')).toContainText(/amount\s*1,234 JPY/);
  await expect(page.getByRole('main')).not.toContainText(/squares|micros/i);
  await page.getByLabel('Raw JSON').check();
  await expect(panel(page, 'State')).toContainText('squaresLow');
});

test('edits a named list', async ({ page, demo }) => {
  await apply(demo.client, `${appFile('tables')}\nlists: {places: {type: cidr, columns: {country: string}}}\n`);
  await page.goto('app?name=tables&tab=lists');
  await page.getByRole('link', { name: 'places' }).click();
  await page.getByLabel('Key to add').fill('203.0.113.0/24');
  await page.getByLabel('country').fill(markup);
  await button(page, 'Add…').click();
  await dialog(page).getByRole('button', { name: 'Add' }).click();
  await expect(row(page, 'Rows', '203.0.113.0/24')).toContainText(markup);
  await expectPresentable(page, 'app-named-list');
  await page.getByLabel('Look up').fill('203.0.114.7');
  await expect(panel(page, 'Rows')).toContainText('No row matches.');
  await page.getByLabel('Look up').fill('203.0.113.7');
  await button(page, 'Remove 203.0.113.0/24').click();
  await dialog(page).getByRole('button', { name: 'Remove' }).click();
  await expect(panel(page, 'Rows')).toContainText('0 rows');

  const lines = Array.from({ length: 2500 }, (_, i) => `"a, b",203.${i >> 8}.${i & 255}.0/24`);
  const choose = (text: string) =>
    dialog(page)
      .getByLabel('File')
      .setInputFiles({ name: 'a.csv', mimeType: 'text/csv', buffer: Buffer.from(text) });
  await button(page, 'Replace from a file…').click();
  await choose('range;country\n::1;DE');
  await expect(dialog(page)).toContainText('The header needs one column key');
  await choose(`\ufeffcountry,key\r\n${lines.join('\r\n')}\r\n`);
  await expect(dialog(page)).toContainText('2,500 rows, starting with 203.0.0.0/24');
  await expectPresentable(page, 'app-replace-list');
  await button(page, 'Replace').click();
  await expect(panel(page, 'Rows')).toContainText('2,500 rows');
  await expect(row(page, 'Rows', '203.0.113.0/24')).toContainText('a, b');

  await button(page, 'Replace from a file…').click();
  await choose('key,country\n::1,DE\n::2,FR');
  await button(page, 'Replace').click();
  await expect(dialog(page)).toContainText('has 2,500 rows, but the file has only 2 keys');
  await dialog(page).getByLabel('Remove more than half').check();
  await button(page, 'Replace').click();
  await expect(panel(page, 'Rows')).toContainText('2 rows');
});

test('shortens a block only on request', async ({ page, demo }) => {
  await apply(demo.client, appFile('kept'));
  const block = { app: 'kept', name: 'card', keys: ['c'], action: 'LIST_ACTION_BLOCK' };
  await demo.client.call('app.v1.AppService/ChangeLists', block);
  await page.goto('app?name=kept&tab=lists');
  await page.getByLabel('Entity or field').selectOption('card');
  await page.getByLabel('Key to list').fill('c');
  await button(page, 'Block…').click();
  await dialog(page).getByLabel('Duration').selectOption('For a day');
  await dialog(page).getByRole('button', { name: 'Block' }).click();
  await expect(dialog(page)).toContainText('already blocked for longer');
  await dialog(page).getByLabel('Shorten the block').check();
  await dialog(page).getByRole('button', { name: 'Block' }).click();
  await expect(dialog(page)).toHaveCount(0);
});
