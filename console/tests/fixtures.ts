import { test as base, expect, type Page } from '@playwright/test';
import axe from 'axe-core';
import { Client, granary, start, startSecured, stopped, type Secured } from './granary';
import { seed } from './seed';

export { expect };

interface Demo {
  client: Client;
  nodes: { name: string; listen: string }[];
  control: (verb: 'kill' | 'restart', node: string) => Promise<unknown>;
}

/** A busy machine can cause these at any time, and the console retries. */
const transientStatuses = [429, 503, 504];

export const test = base.extend<{ expectedFailures: RegExp[] }, { demo: Demo; secured: Secured }>({
  // This is not in analystTest, because tests with other worker fixtures would start another demo.
  secured: [
    // eslint-disable-next-line no-empty-pattern
    async ({}, use) => {
      const node = await startSecured();
      await use(node);
      await node.stop();
    },
    { scope: 'worker', timeout: 300_000 },
  ],

  demo: [
    // eslint-disable-next-line no-empty-pattern -- Playwright reads a fixture's dependencies from the pattern
    async ({}, use) => {
      const args = ['demo', '--nodes', '3', '--app', 'user', '--rate', '3'];
      const { dir, nodes, stop } = await start<{ dir: string; nodes: Demo['nodes'] }>(...args);
      try {
        const client = new Client(`http://${nodes[0].listen}`);
        await seed(client);
        await use({ client, nodes, control: (verb, node) => granary('node', verb, node, '--demo', dir) });
      } finally {
        await stop();
      }
    },
    { scope: 'worker', timeout: 300_000 },
  ],

  baseURL: ({ demo }, use) => use(`${demo.client.origin}/ui/`),

  // A console error or failed request fails the test, unless the test adds a pattern for it, such as /403 .*Status/.
  expectedFailures: [
    async ({ context }, use) => {
      const [expected, failures]: [RegExp[], string[]] = [[], []];
      const failed = (why: unknown, url: string) => stopped.has(new URL(url).host) || failures.push(`${why} ${url}`);
      context.on('response', (response) => {
        const status = response.status();
        if (status >= 400 && !transientStatuses.includes(status)) failed(status, response.url());
      });
      context.on('requestfailed', (request) => {
        const why = request.failure()?.errorText;
        if (!why?.includes('ERR_ABORTED')) failed(why, request.url());
      });
      context.on('console', (message) => {
        const text = message.text();
        if (message.type() === 'error' && !text.startsWith('Failed to load resource')) failures.push(text);
      });
      await use(expected);
      const unexpected = failures.filter((failure) => !expected.some((pattern) => pattern.test(failure)));
      expect([...new Set(unexpected)], 'fix these failures, or add patterns to expectedFailures').toEqual([]);
    },
    { auto: true },
  ],

  page: ({ page }, use) => watching(page, use),
});

/** Fails the test on a script error, a violation of the content security policy, or markup that took effect. */
async function watching(page: Page, use: (page: Page) => Promise<void>) {
  const problems: string[] = [];
  page.on('pageerror', (error) => problems.push(error.stack ?? error.message));
  page.on('dialog', (dialog) => problems.push(`dialog: ${dialog.message()}`));
  page.on('request', (request) => request.url().endsWith('/x') && problems.push('an injected image was requested'));
  page.on('console', (message) => /Content Security|Trusted/.test(message.text()) && problems.push(message.text()));
  await use(page);
  expect(problems).toEqual([]);
}

async function giveKey(page: Page, secured: Secured, name: string, roles: string[]) {
  const token = await secured.createKey(name, ...roles);
  // Do not mock this page: the first request to the node must be alone. Chromium answers the node's request for a
  // client certificate once per pending request, and each answer can abort the others with ERR_NETWORK_CHANGED.
  await page.goto(`${secured.client.origin}/healthz`);
  await page.evaluate((token) => sessionStorage.setItem('granary.token', token), token);
}

interface People {
  /** Gives the tab a new key named analyst, with some roles. */
  signIn: (...roles: string[]) => Promise<void>;
  /** Returns a second tab, which has a new key named colleague. */
  colleague: (...roles: string[]) => Promise<Page>;
}

/** Runs on the node with access control. */
export const analystTest = test.extend<People>({
  baseURL: ({ secured }, use) => use(secured.ui),
  signIn: ({ page, secured }, use) => use((...roles) => giveKey(page, secured, 'analyst', roles)),
  colleague: async ({ context, secured }, use) =>
    watching(await context.newPage(), (tab) =>
      use(async (...roles) => {
        await giveKey(tab, secured, 'colleague', roles);
        return tab;
      }),
    ),
});

export const url = (view: string, params: Record<string, string>) => `${view}?${new URLSearchParams(params)}`;
export const panel = (page: Page, name: string | RegExp) => page.getByRole('region', { name, exact: true });
export const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

/** On a slow machine, a live list gives up its own scan for earlier messages and offers this button. */
export const alwaysLoadEarlier = (page: Page) =>
  page.addLocatorHandler(button(page, 'Load earlier'), (load) => load.click());

export async function expectAccessible(page: Page, rule?: string) {
  if (await page.evaluate(() => !('axe' in window))) await page.evaluate(axe.source);
  const violations = await page.evaluate(async (runOnly) => {
    const options = { runOnly, resultTypes: ['violations' as const], preload: false };
    return (await (window as unknown as { axe: typeof axe }).axe.run(options)).violations;
  }, rule);
  expect
    .soft(
      violations.map((v) => `${v.id}: ${v.nodes.map((node) => node.html + node.failureSummary)}`),
      page.url(),
    )
    .toEqual([]);
}

/** Saves a screenshot for a person to look at, if SCREENSHOTS names a directory. */
export async function screenshot(page: Page, name: string) {
  if (process.env.SCREENSHOTS)
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, fullPage: true });
}

/** Checks the page as it is with axe in both themes, and that it fits a phone. `narrow` runs at that width. */
export async function expectPresentable(page: Page, name: string, narrow?: () => Promise<void>) {
  const viewport = page.viewportSize()!;
  await expect(page.getByText('Loading…')).toHaveCount(0);
  await expect(page.locator('html')).toHaveAttribute('data-theme', 'light');
  await expectAccessible(page);
  await screenshot(page, `${name}-light`);

  await page.emulateMedia({ colorScheme: 'dark' });
  await expect(page.locator('html')).toHaveAttribute('data-theme', 'dark');
  await expectAccessible(page, 'color-contrast');
  await screenshot(page, `${name}-dark`);

  await page.setViewportSize({ width: 390, height: 800 });
  await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(390);
  await narrow?.();
  await screenshot(page, `${name}-narrow`);
  await page.emulateMedia({ colorScheme: 'light' });
  await page.setViewportSize(viewport);
}
