import type { Page } from '@playwright/test';
import { alwaysLoadEarlier, expect, expectAccessible, screenshot, test, url } from './fixtures';
import { markup } from './seed';

const statement = (q: string) => url('sql', { q });
const run = (page: Page) => page.getByRole('button', { name: 'Run', exact: true }).click();

/** Each screen, the text that shows it has its data, and a step that gets it there. */
const screens: [name: string, address: string, text: string | RegExp, step?: (page: Page) => Promise<void>][] = [
  ['cluster', 'cluster?shard=1', 'Applied index'],
  ['grains', 'grains?key=10', 'account/100'],
  ['grain', url('grain', { name: `account/${markup}`, seq: '6' }), `merchant/${markup}`],
  [
    'send',
    url('grain', { name: 'granary.policy/fraud', tab: 'event' }),
    'Add',
    (page) => page.getByLabel('Add to rules').click(),
  ],
  [
    'queue',
    url('review', { source: 'account', key: markup }),
    'Latest payments',
    (page) => page.getByRole('link', { name: markup }).first().click(),
  ],
  ['model', 'model?source=account', 'Mean probability'],
  ['recommendations', 'recommendations?user=ben', markup],
  [
    'tail',
    'tail?stream=orders',
    `note: ${JSON.stringify(markup)}`,
    (page) => page.locator('summary', { hasText: markup }).click(),
  ],
  ['subscriptions', 'subscriptions', 'billing'],
  ['dead-letters', 'dead-letters', markup],
  ['sql-starters', 'sql', 'Accounts that spend most'],
  ['sql', statement('SELECT key, count, cents, reasons FROM account ORDER BY cents DESC LIMIT 8'), markup, run],
  [
    'sql-chart',
    statement("SELECT datetime(first_at_micros / 1000000, 'unixepoch'), min_cents FROM account") + '&as=chart',
    /min_cents\s+\d/,
    run,
  ],
  ['not-found', 'nowhere', 'no such view'],
];

/** The screens whose tables must fit a phone without scrolling sideways. */
const unscrolled = ['cluster', 'grains', 'queue', 'recommendations', 'tail', 'subscriptions', 'dead-letters'];
const scrolling = (boxes: Element[]) =>
  boxes.filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.textContent);

// One page for all screens, because loading axe costs more than running it.
test('every screen is accessible in both themes and fits a phone', async ({ page, viewport }) => {
  test.slow();
  await alwaysLoadEarlier(page);
  await page.goto('cluster');
  for (const [name, address, text, step] of screens) {
    await test.step(name, async () => {
      await page.emulateMedia({ colorScheme: 'light' });
      await page.setViewportSize(viewport!);
      await page.evaluate((address) => {
        history.pushState(null, '', address);
        dispatchEvent(new PopStateEvent('popstate'));
      }, address);
      await step?.(page);
      await expect(page.getByRole('main')).toContainText(text);
      await expect(page.getByText('Loading…')).toHaveCount(0);
      await expectAccessible(page);
      await screenshot(page, `${name}-light`);

      await page.emulateMedia({ colorScheme: 'dark' });
      await expect(page.locator('html')).toHaveAttribute('data-theme', 'dark');
      await expectAccessible(page, 'color-contrast');
      await screenshot(page, `${name}-dark`);

      await page.setViewportSize({ width: 390, height: 800 });
      await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(390);
      if (unscrolled.includes(name))
        await expect.poll(() => page.locator('.scroll').evaluateAll(scrolling)).toEqual([]);
      await screenshot(page, `${name}-narrow`);
    });
  }
});
