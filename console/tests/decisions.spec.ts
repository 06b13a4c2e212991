import { button, expect, panel, test } from './fixtures';
import { markup } from './seed';

test('an alert arrives live, is explained, and can be labelled', async ({ page, demo }) => {
  await page.goto('alerts');
  await expect(panel(page, 'Alerts').getByText('live')).toBeVisible();
  await demo.client.publish(
    [1000, 1100, 900, 1000, 1200, 950, 500_000].map((amountCents, i) => ({
      grain: 'account/stolen',
      type: 'Charged',
      json: { transactionId: `t${i}`, merchant: 'kiosk', amountCents, currency: 'JPY' },
    })),
  );
  await page.getByRole('row', { name: '500,000 JPY' }).getByRole('link').click();
  await page.reload();
  const decision = panel(page, 'Decision');
  await expect(decision.getByRole('row', { name: /^amount_/ }).first()).toContainText('+');
  await expect(panel(page, 'Account history').locator('tbody tr')).toHaveCount(7);

  // A real degraded alert needs an outage of the scorer's shard alone.
  await page.route('**/History', async (route) => {
    const body = await (await route.fetch()).text();
    const degraded = '"degraded":true,"unavailable":["granary.scorer/0"],';
    await route.fulfill({ contentType: 'application/json', body: body.replace(/"decision":\s*\{/g, `$&${degraded}`) });
  });
  await page.reload();
  await expect(decision).toContainText('granary.scorer/0 could not be read in time');
  await expect(decision.locator('.badge', { hasText: 'degraded' })).toBeVisible();
  await page.unrouteAll({ behavior: 'wait' });

  const observed = async () => Number((await demo.client.query('granary.monitor/fraud', 'Status')).count);
  const before = await observed();
  await button(page, 'Mark as fraud').click();
  await expect(decision).toContainText('marked fraud');
  expect(await demo.client.state('account/stolen')).toHaveProperty('fraudCount', '1');
  await expect.poll(observed).toBeGreaterThan(before); // the label reached the model

  await button(page, 'Mark as genuine').click();
  await expect(decision).toContainText('marked genuine');
  expect(await demo.client.state('account/stolen')).not.toHaveProperty('fraudCount');

  await page.getByRole('link', { name: 'Model quality' }).click();
  await expect(panel(page, 'Quality on confirmed frauds')).toContainText(`${await observed()} frauds`);
});

test('recommendations give their reasons', async ({ page }) => {
  await page.goto('recommendations');
  await page.getByLabel('User', { exact: true }).fill('ben');
  await expect(page.getByRole('row', { name: markup })).toContainText('Liked together with alien');
  await expect(panel(page, 'Recent interests')).toContainText('alien');
  await page.getByLabel('User', { exact: true }).fill('newcomer');
  await expect(panel(page, 'Recommended').getByRole('row').nth(1)).toContainText('Trending');
  await page.getByLabel('Category').fill('none');
  await expect(page.getByText('Nothing to recommend')).toBeVisible();
});
