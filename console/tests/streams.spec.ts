import { alwaysLoadEarlier, button, expect, panel, test } from './fixtures';
import { markup, maxUint64 } from './seed';

test('the tail shows earlier and new messages verbatim, and subscriptions their lag', async ({ page, demo }) => {
  await page.route(/from=beginning/, (route) => route.abort('aborted'), { times: 1 }); // as if the scan took too long
  await page.goto('tail?stream=orders');
  await button(page, 'Load earlier').click();
  await alwaysLoadEarlier(page);
  const payloads = page.locator('summary');
  await expect(payloads).toHaveText([`{"total":${maxUint64}}`, markup]);

  await button(page, 'Pause').click();
  await expect(panel(page, 'Messages')).toContainText('paused');
  const messages = [{ key: 'new', text: 'two\n\nevent: end' }];
  await demo.client.call('messaging.v1.TopicService/Publish', { topic: 'orders', batchId: 'tail', messages });
  await page.waitForTimeout(500);
  await expect(payloads).toHaveCount(2);
  await button(page, 'Resume').click();
  await expect(payloads.first()).toHaveText('two event: end');
  await page.getByLabel('Key prefix').fill('bi');
  await expect(payloads).toHaveCount(1);

  await page.getByRole('link', { name: 'Subscriptions' }).click();
  await expect(page.getByRole('row', { name: 'billing' }).getByRole('cell').nth(3)).toHaveText('3');
});

test('a tab opened in the background holds no stream until it is shown', async ({ page }) => {
  const streams: string[] = [];
  page.on('request', (request) => request.url().includes('/v1/streams/') && streams.push(request.url()));
  await page.addInitScript(() => Object.defineProperty(document, 'hidden', { value: true, configurable: true }));
  await page.goto('tail');
  await expect(page.getByRole('banner')).toContainText(/healthy|degraded|needs attention/);
  expect(streams).toEqual([]);

  await page.evaluate(() => {
    Object.defineProperty(document, 'hidden', { value: false });
    document.dispatchEvent(new Event('visibilitychange', { bubbles: true }));
  });
  await expect(panel(page, 'Messages').getByText('live', { exact: true })).toBeVisible();
});

test('dead letters are retried and dropped', async ({ page }) => {
  await page.goto('dead-letters?kind=probe');
  await page.getByRole('button', { name: /^Retry .* probe\/retried/ }).click();
  await expect(page.getByRole('status')).toContainText(/Applied as event \d+ of probe\/retried/);

  const drop = page.getByRole('button', { name: /^Drop .* probe\/dropped/ });
  await drop.click();
  await button(page, 'Drop').click();
  await expect(drop).toHaveCount(0);
  await page.getByRole('status').getByRole('link').click();
  await expect(panel(page, /^Event \d+: Announce/)).toContainText('dead lettered');
});
