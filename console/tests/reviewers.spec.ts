import type { Page } from '@playwright/test';
import { analystTest as test, button, expect, expectPresentable, panel, screenshot, url } from './fixtures';
import type { Client } from './granary';
import { markup } from './seed';
import { send } from './seed-app';

const rule = 'many_cards_on_one_device';
const source = (app: string) => `app: ${app}
events:
  payment: {fields: {id: string, at: time, card: string, cents: int, currency: string}, id: id, time: at}
labels:
  failed: {of: payment}
  fraud: {of: payment, otherwise: false, unless: failed}
entities:
  card: {key: card, features: {tries: {count: payment}}}
decide:
  payment: {entity: card, rules: [{name: ${rule}, when: cents >= 1000, then: review}]}`;
const paidAt = Math.floor(Date.now() / 1000) - 86_400;

/** The queue lists the payments in this order, with the ids p0, p1 and so on. */
async function seed(client: Client, app: string, ...payments: object[]) {
  await client.call('app.v1.AppService/ApplyApp', { source: source(app) });
  const complete = (more: object, i: number) => ({ id: `p${i}`, at: paidAt - i, card: `c${i}`, cents: 5000, ...more });
  await send(client, app, 'payment', payments.map(complete));
}

const rows = (page: Page) => panel(page, 'Cases').locator('tbody tr');
const timeline = (page: Page) => panel(page, 'Timeline').locator('tbody tr');

async function open(page: Page, id: string) {
  await rows(page).filter({ hasText: id }).getByRole('link').click();
  await expect(panel(page, 'Decision')).toContainText(`${id} at`);
}

async function mark(page: Page, as: string, note = '') {
  if (note) await page.getByLabel('Note').fill(note);
  const response = page.waitForResponse('**/MarkCase');
  await button(page, `Mark as ${as}`).click();
  await response;
}

/** Keeps a page as it is until it sends a verdict, as if the next refresh were still to come. */
async function freezeUntilMark(page: Page) {
  const marked = page.waitForRequest('**/MarkCase', { timeout: 0 });
  await page.route(/GetCase|ListCases/, async (route) => {
    await marked;
    await route.continue();
  });
}

test('a verdict overrules a colleague only on purpose', async ({
  page,
  secured,
  signIn,
  colleague,
  expectedFailures,
}) => {
  const app = 'rivals';
  await seed(secured.client, app, {}, {}, {}, {});
  await signIn(`analyst:app/${app}`);
  const other = await colleague(`analyst:app/${app}`);
  for (const tab of [page, other]) {
    await tab.goto('review');
    await open(tab, 'p0');
  }

  expectedFailures.push(/400 .*MarkCase/);
  await freezeUntilMark(page);
  await mark(other, 'fraud', markup);
  await mark(page, 'genuine', 'Called her');
  await expect(page.getByRole('alert')).toContainText(`key:colleague has marked p0 as fraud: “${markup}”`);
  await expect(page.getByLabel('Note')).toHaveValue('Called her');
  await expectPresentable(page, 'verdict-refused');
  await mark(page, 'genuine');

  // The colleague has moved on, and keeps the row of the case.
  await expect(rows(other).first()).toHaveText(/genuine$/);
  await open(other, 'p0');
  await expect(timeline(other)).toContainText(['review', `fraud by key:colleague ${markup}`, 'key:analyst Called her']);
  await expect(timeline(other)).toHaveCount(3);
  await other.setViewportSize({ width: 1280, height: 800 });
  await screenshot(other, 'verdict-timeline');

  for (const id of ['p1', 'p2']) await page.getByLabel(`Select ${id}`).check();
  await freezeUntilMark(page);
  await open(other, 'p2');
  await mark(other, 'genuine', 'Known');
  await button(page, 'Mark 2 as fraud').click();
  await expect(page.getByRole('alert')).toContainText(/Marked 1 case as fraud.*marked p2 as genuine: “Known”/);
  await expect(rows(page)).toHaveText([/genuine$/, /fraud$/, /genuine$/, /open$/]);
  await button(page, 'Mark 1 as fraud').click();
  await expect(rows(other).filter({ hasText: 'p2' })).toHaveText(/fraud$/);
});

test('a verdict does not overrule a change that was out of view, and notes stay apart', async ({
  page,
  secured,
  signIn,
  colleague,
  expectedFailures,
}) => {
  expectedFailures.push(/400 .*MarkCase/);
  const app = 'scrolled';
  await seed(secured.client, app, {}, {}, {});
  await signIn(`analyst:app/${app}`);
  const other = await colleague(`analyst:app/${app}`);
  await page.clock.install();
  for (const tab of [page, other]) {
    await tab.goto('review');
    await open(tab, 'p0');
  }
  await page.getByLabel('Note').fill('Only for p0');
  await panel(page, 'Event').click();
  await mark(other, 'fraud');
  await expect(page.getByText('key:colleague has marked p0 as fraud.')).not.toBeInViewport();
  await expect(timeline(page)).toHaveCount(2);
  await page.clock.fastForward(10_000);
  await page.keyboard.press('g');
  await expect(page.getByRole('alert')).toContainText('Your verdict was not stored');
  await expect(page.getByRole('alert')).toBeInViewport();

  for (const id of ['p1', 'p2']) await page.getByLabel(`Select ${id}`).check();
  await expect(page.getByLabel('Note')).toHaveValue('');
  await page.getByLabel('Note').fill('For both');
  await open(other, 'p1');
  await mark(other, 'fraud');
  await expect(rows(page).filter({ hasText: 'p1' })).toHaveText(/fraud$/);
  await button(page, 'Mark 2 as genuine').click();
  await expect(page.getByRole('alert')).toContainText(/Marked 1 case as genuine.*marked p1 as fraud/);
  await page.getByLabel('Select p1').uncheck();
  await expect(page.getByLabel('Note')).toHaveValue('Only for p0');

  await page.goto(url('entity', { app, entity: 'card', key: 'c2' }));
  await expect(page.getByRole('list', { name: 'Labels' })).toHaveText('not fraud');
});

test("a decision's page follows a colleague", async ({ page, secured, signIn, colleague, expectedFailures }) => {
  const app = 'pages';
  await seed(secured.client, app, {}, { cents: 5 });
  await signIn(`analyst:app/${app}`);
  const other = await colleague(`analyst:app/${app}`);
  const openBoth = async (id: string) => {
    for (const tab of [page, other]) await tab.goto(url('decision', { app, event: 'payment', id }));
    await expect(button(page, 'Mark as fraud')).toBeVisible();
  };

  await openBoth('p0');
  await button(other, 'Dismiss').click();
  await expect(page.getByText('key:colleague has marked p0 as dismissed.')).toBeVisible();
  await expect(button(page, 'Dismiss')).toHaveCount(0);
  await screenshot(page, 'decision-changed');
  await page.getByRole('link', { name: 'Find in the review queue' }).click();
  await expect(panel(page, 'Decision')).toContainText('p0 at');
  await expect(button(page, 'Dismiss')).toBeDisabled();

  expectedFailures.push(/400 .*MarkCase/);
  await openBoth('p1'); // it is not in the queue
  await freezeUntilMark(page);
  await mark(other, 'fraud');
  await mark(page, 'genuine');
  await expect(page.getByRole('alert')).toContainText('has marked p1 as fraud. Your verdict was not stored.');
  await mark(page, 'genuine');
  await expect(panel(other, 'Labels')).toContainText(/fraud\s*false/);
});

test('a chargeback from before a verdict opens the case again', async ({ page, secured: { client }, signIn }) => {
  const app = 'contradicted';
  await seed(client, app, {});
  await signIn(`analyst:app/${app}`);
  await page.goto('review');
  await open(page, 'p0');
  await mark(page, 'genuine', 'Called her');
  await send(client, app, 'fraud_label', [{ id: 'p0', at: paidAt + 60 }]);
  await page.goto('review');
  await expect(rows(page)).toHaveText([/open again$/]);
  await open(page, 'p0');
  await expect(panel(page, 'Decision')).toContainText('as genuine: “Called her”. Then a label arrived that says fraud');
  await expect(button(page, 'Dismiss')).toBeDisabled();
  await expectPresentable(page, 'case-contradicted');
  await mark(page, 'fraud');
  await expect(rows(page)).toHaveText([/fraud$/]);
});

test('a key marks one case, and none that it cannot', async ({ page, secured: { client }, signIn }) => {
  const app = 'keys';
  await seed(client, app, {}, {}, {});
  await send(client, app, 'failed_label', [{ id: 'p2' }]);
  await signIn(`analyst:app/${app}`);
  let marks = 0;
  page.on('request', (request) => request.url().endsWith('/MarkCase') && marks++);
  await page.clock.install();
  await page.goto(url('review', { state: 'any' }));
  await open(page, 'p0');

  await page.clock.pauseAt(Date.now() + 60_000);
  await page.keyboard.press('f');
  await expect(panel(page, 'Decision')).toContainText('p1 at');
  await page.keyboard.down('f'); // too soon to have read the case
  await page.clock.resume();
  await expect(button(page, 'Mark as fraud')).toBeEnabled();
  await page.keyboard.down('f'); // it is held
  await page.keyboard.up('f');

  await open(page, 'p2');
  await page.keyboard.press('d');
  await open(page, 'p1');
  await expect(rows(page)).toHaveText([/fraud$/, /open$/, /failed$/]);
  expect(marks).toBe(1);
});

test('rows sort by major units, and show their id and rule', async ({ page, secured: { client }, signIn }) => {
  const app = 'amounts';
  const amounts = Object.entries({ USD: 125_050, KWD: 90_000, JPY: 70_000, EUR: 60_000 });
  await seed(client, app, ...amounts.map(([currency, cents]) => ({ currency, cents })));
  await signIn(`read:app/${app}`);
  await page.setViewportSize({ width: 1280, height: 800 });
  await page.goto(url('review', { sort: 'amount' }));
  await expect(rows(page)).toContainText(['70,000 JPY', '1,250.50 USD', '600.00 EUR', '90.000 KWD']);
  const name = rows(page).first().locator('p', { hasText: rule });
  expect(await name.evaluate((p) => p.scrollWidth - p.clientWidth)).toBe(0);
  await page.getByLabel('Key or id').fill(' p1 ');
  await expect(rows(page)).toHaveText([/p1.*KWD/]);
});
