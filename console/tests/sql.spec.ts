import type { Page } from '@playwright/test';
import { readFile } from 'node:fs/promises';
import { button, expect, panel, screenshot, test } from './fixtures';
import { granary } from './granary';
import { markup } from './seed';

async function run(page: Page, statement: string) {
  await page.getByLabel('Statement', { exact: true }).fill(statement);
  await page.keyboard.press('Control+Enter');
}

test('tables are browsed, and results are paged and charted', async ({ page, expectedFailures }) => {
  expectedFailures.push(/^400 .*Query$/);
  await page.goto('sql');
  await page.getByLabel('Filter tables').fill('account');
  await button(page, 'account').click();
  await button(page, 'Preview').click();
  const result = panel(page, 'Result');
  await expect(result.locator('tbody tr')).toHaveCount(100);

  await run(page, 'SELECT nothing FROM account');
  await expect(result.getByRole('alert')).toContainText('nothing');
  await page.goBack();
  await expect(result.locator('tbody tr')).toHaveCount(100);

  await run(
    page,
    'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1001) SELECT i, i * i AS square FROM n',
  );
  await expect(result).toContainText('more rows than are shown');
  await button(page, 'Next').click();
  await expect(result.getByRole('cell').first()).toHaveText('101');
  await page.getByRole('link', { name: 'Chart' }).click();
  await expect(result.getByRole('figure')).toContainText('square 1000000');

  await run(page, 'SELECT key, cents, max_cents FROM account ORDER BY cents DESC LIMIT 12');
  await expect(result.getByRole('cell').first()).toHaveText(markup);
  await screenshot(page, 'sql-bars');

  await run(page, 'SELECT count(*) FROM account_charged WHERE event_time >= current_date - 7');
  await expect(result.getByRole('alert')).toContainText('days');
});

test('starter queries run on the tables in use, and the other tables are hidden', async ({ page, demo }) => {
  // The name comes first among the apps that other specs leave, of which only a few get starters.
  const source = `
app: a-start
events: {order: {id: id, time: at, fields: {id: string, at: time, event_time: string, group: string}}}
entities: {group: {key: group, features: {orders: {count: order}}}}
decide: {order: {rules: [{name: always, when: 'true', then: review}]}}`;
  await demo.client.call('app.v1.AppService/ApplyApp', { source });
  const events = ['2020-01-01T00:00:00Z', new Date()].map((at) =>
    JSON.stringify({ id: at, at, event_time: '0', group: markup }),
  );
  await demo.client.call('app.v1.AppService/SendEvents', { app: 'a-start', event: 'order', events, waitAll: true });
  const json = { transactionId: 'starter', merchant: 'shop-1', amountCents: 1000, currency: 'EUR' };
  await demo.client.publish([{ grain: 'account/219', type: 'Authorize', json }]);

  await page.goto('sql');
  const tables = panel(page, 'Tables');
  await expect(tables.getByRole('heading', { name: 'App a-start' })).toBeVisible();
  const hidden = tables.getByRole('button', { name: /^(granary_trainer|shipment|shipment_delays)$/ });
  await expect(hidden).toHaveCount(0);
  await tables.getByRole('checkbox').check();
  await expect(hidden).toHaveCount(3);

  const links = panel(page, 'Starter queries').getByRole('link');
  await expect(links.filter({ hasText: 'a_start_' })).toHaveCount(4);
  await expect(links.filter({ hasText: 'shipment' })).toHaveCount(0);
  await screenshot(page, 'sql-app');
  for (const link of await links.filter({ hasText: /a_start_|fraud|account|product|user|orders|nodes/ }).all()) {
    await link.click();
    await expect(panel(page, 'Result').locator('tbody tr').first()).toBeVisible();
    await expect(panel(page, 'Result').locator('tbody tr').first().getByRole('cell').first()).not.toHaveText('NULL');
    await expect(page.getByRole('list', { name: 'Warnings' })).toHaveCount(0);
    await page.getByRole('link', { name: 'Starter queries' }).click();
  }
  await links.filter({ hasText: /outcome and rule.*a_start_/ }).click();
  await expect(panel(page, 'Result').getByRole('cell')).toHaveText(['review', 'always', '1']); // without the old event
  await page.close(); // it would go on reading the app
  await demo.client.call('app.v1.AppService/DeleteApp', { app: 'a-start' });
});

test('values stay exact, and downloads equal the output of granary sql', async ({ page, demo }) => {
  const statement = `SELECT 9223372036854775807 AS n, -1 AS n, 2.0 AS "=real", NULL AS N_2, x'00ff' AS blob, '' AS empty,
    '=1+1' AS formula, '007' AS padded, 'a,"b"' || char(10) AS quoted, * FROM probe WHERE key LIKE '<img%'`;
  await page.goto('sql');
  await run(page, statement);
  await expect(page.getByRole('cell').first()).toHaveText('9223372036854775807');
  for (const format of ['CSV', 'JSON']) {
    const download = page.waitForEvent('download');
    await button(page, `Download ${format}`).click();
    const expected = await granary(
      'sql',
      statement,
      '--output',
      format.toLowerCase(),
      '--target',
      demo.nodes[0].listen,
    );
    expect(await readFile(await (await download).path(), 'utf8')).toBe(expected);
  }
});

test('a chart draws every label within its canvas', async ({ page }) => {
  await page.addInitScript(() => {
    const { fillText } = CanvasRenderingContext2D.prototype;
    CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
      const { actualBoundingBoxLeft: left, actualBoundingBoxRight: right } = this.measureText(text);
      if (x - left < 0 || x + right > this.canvas.width) console.error(`the label ${text} is clipped`);
      if (text === '2026-03-07') this.canvas.dataset.complete = '';
      fillText.call(this, text, x, y);
    };
  });
  await page.goto('sql?as=chart');
  await run(page, "SELECT date('2026-03-01', value || ' days'), value * -1e19 FROM generate_series(0, 6)");
  await expect(page.locator('canvas')).toHaveAttribute('data-complete');
});
