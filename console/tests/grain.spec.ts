import { button, expect, panel, test, url } from './fixtures';
import { exec } from './granary';
import { markup, maxUint64 } from './seed';

test('grains are paged and searched', async ({ page, expectedFailures }) => {
  await page.goto('grains');
  const first = page.locator('tbody a').first();
  await expect(page.locator('tbody tr')).toHaveCount(50);
  await button(page, 'Next').click();
  await expect(first).toHaveText('account/150');
  await button(page, 'Previous').click();
  await expect(first).toHaveText('account/100');

  await page.getByLabel('Key').fill('nobody');
  await expect(page.getByText('No key starts with')).toBeVisible();
  await page.getByLabel('Key').fill('probe/<img');
  await page.getByRole('link', { name: `probe/${markup}` }).click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(`probe/${markup}`);

  expectedFailures.push(/^40[04] /);
  await page.goto(url('grain', { name: 'nothing/1' }));
  await expect(page.getByRole('alert')).toContainText('nothing');
});

test('sample kinds are listed only if they are used or asked for', async ({ page }) => {
  const kinds = page
    .getByLabel('Kind')
    .locator('option')
    .filter({ hasText: /^(lane|probe|user)$/ });
  await page.goto('grains');
  await expect(kinds).toHaveText(['probe', 'user']);
  await page.goto(url('grains', { kind: 'lane' }));
  await expect(kinds).toHaveText(['lane', 'probe', 'user']);
});

test('the slider shows each state and its changes, and a send leads to its delivery and back', async ({ page }) => {
  await page.goto(url('grain', { name: `probe/${markup}` }));
  await expect(panel(page, 'Changes').locator('tbody tr')).toHaveText([
    /balance\s*\+ -5/,
    RegExp(`values.1.\\s*\\+ ${maxUint64}`),
  ]);

  await page.getByRole('slider').press('ArrowLeft');
  await expect(page).toHaveURL(/seq=1$/);
  await expect(panel(page, 'Changes')).toContainText('9007199254740993');
  await expect(panel(page, 'State')).not.toContainText('balance');

  await page.getByRole('slider').press('End');
  await page.getByRole('link', { name: 'probe/receiver' }).click();
  await expect(panel(page, 'Event 1: Received')).toContainText(maxUint64);
  await page.getByRole('link', { name: `probe/${markup}` }).click();
  await expect(panel(page, 'Event 2: Append')).toBeVisible();
  await page.goBack();
  await expect(panel(page, 'Event 1: Received')).toBeVisible();
});

test('the cause is found among many events of the same moment', async ({ page, demo }) => {
  const append = (_: unknown, i: number) => ({ value: i + 1, to: i === 6 ? 'effect' : '' });
  await demo.client.publish(
    Array.from({ length: 300 }, append).map((json) => ({ grain: 'probe/cause', type: 'Append', json })),
  );
  await page.goto(url('grain', { name: 'probe/effect' }));
  await page.getByRole('link', { name: 'probe/cause' }).click();
  await expect(panel(page, 'Event 7: Append')).toBeVisible();
  await expect(panel(page, 'Events').locator('[aria-current=true]')).toHaveCount(1);
});

test('forms, JSON and curl send exact values', async ({ page, context, demo, expectedFailures }) => {
  expectedFailures.push(/^400 .*Ask$/);
  const grain = `probe/form ${markup}\u202e`;
  await context.grantPermissions(['clipboard-read', 'clipboard-write']);
  await page.goto(url('grain', { name: grain, tab: 'event', type: 'Append' }));
  await button(page, 'Send event').click();
  await expect(page.getByRole('alert')).toContainText('value is 0');
  await page.getByLabel('value', { exact: true }).fill(maxUint64);
  await button(page, 'Send event').click();
  await expect(panel(page, 'Response')).toContainText('Applied as event 2');

  await page.getByLabel('Edit as JSON').check();
  await page.getByRole('textbox').fill('{"value": 9007199254740993');
  await expect(page.getByRole('alert')).toContainText('Invalid JSON');
  await page.getByRole('textbox').fill('{"value": 9007199254740993}');
  await button(page, 'Copy as curl').click();
  const clipboard = () => page.evaluate(() => navigator.clipboard.readText());
  await expect.poll(clipboard).toContain('9007199254740993');
  const command = await clipboard();
  expect(command).not.toContain('\u202e');
  await exec('sh', ['-c', command], { env: { PATH: process.env.PATH } });
  expect(await demo.client.state(grain)).toEqual({ values: [maxUint64, '9007199254740993'] });
});

test('an event whose response was lost is applied once, and an edited one is another event', async ({ page, demo }) => {
  await page.goto(url('grain', { name: 'probe/once', tab: 'event', type: 'Append' }));
  const send = async (value: string) => {
    await page.getByLabel('value', { exact: true }).fill(value);
    await button(page, 'Send event').click();
  };
  for (const [lost, next] of [
    ['1', '1'],
    ['2', '3'],
  ]) {
    await page.route('**/Ask', (route) => route.fetch().then(() => route.abort('aborted')), { times: 1 });
    await send(lost);
    await expect(page.getByRole('alert')).toContainText('does not respond');
    await send(next);
    await expect(panel(page, 'Response')).toContainText('Applied');
  }
  expect(await demo.client.state('probe/once')).toEqual({ values: ['1', '2', '3'] });
});

test('a query form has lists, and reads the selected past state', async ({ page }) => {
  await page.goto(url('grain', { name: 'account/100', seq: '3', tab: 'query' }));
  await button(page, 'Run query').click();
  await expect(panel(page, 'Response')).toContainText('count: 2');

  await page.goto(url('grain', { name: 'user/ben', tab: 'query' }));
  for (const [i, product] of ['removed', 'solaris'].entries()) {
    await button(page, 'Add to exclude').click();
    await page.getByRole('textbox', { name: `exclude[${i}]` }).fill(product);
  }
  await button(page, 'Remove exclude[0]').click();
  await expect(panel(page, 'Command')).toContainText('"json":{"exclude":["solaris"]}');
});

test('a busy grain is shown even if its state loads slowly', async ({ page, demo }) => {
  const send = () => demo.client.publish([{ grain: 'probe/busy', type: 'Measured', json: { amount: 1 } }]);
  await send();
  await page.route('**/Get', async (route) => {
    await send();
    await new Promise((resolve) => setTimeout(resolve, 3000)); // longer than the interval between polls
    await route.continue();
  });
  await page.goto(url('grain', { name: 'probe/busy' }));
  await expect(panel(page, 'State')).toContainText('measured');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});
