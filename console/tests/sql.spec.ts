import type { Page } from '@playwright/test';
import { readFile } from 'node:fs/promises';
import { button, expect, panel, screenshot, test } from './fixtures';
import { granary } from './granary';
import { markup } from './seed';

async function run(page: Page, statement: string) {
  await page.getByLabel('Statement', { exact: true }).fill(statement);
  await page.keyboard.press('Control+Enter');
}

test('tables are browsed, and results are paged and charted', async ({ page }) => {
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
