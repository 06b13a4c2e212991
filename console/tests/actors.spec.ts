import type { Page } from '@playwright/test';
import { showKey, typedKey } from '../src/lib/keys';
import { argumentsOf, parseVerbatim } from '../src/views/actor/values';
import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import type { Client } from './granary';
import { markup } from './seed';

const huge = '123456789012345678901234567890';
const script = `# ${markup}
def add(ctx, n, note = None):
    ctx.state["total"] += n
    if ctx.state["total"] < 0:
        reject(note)
    ctx.state["note"] = note
    ctx.after("reset", 3600, "add", {"n": 0})
    return ctx.state["total"]

def wait(ctx, **rest):
    ctx.state["total"] += 1
    ctx.state["caller"] = ctx.defer()

def wake(ctx):
    ctx.answer(ctx.state["caller"], "awake")
`;
const appFile = (name: string) => `app: ${name}\nactors:\n  counter: {file: counter.star, state: {total: 0}}\n`;

const apply = (client: Client, name: string, text = script) =>
  client.call('app.v1.AppService/ApplyApp', { source: appFile(name), scripts: { 'counter.star': text } });

const call = (client: Client, app: string, method: string, json = '{}', key = 'ada') =>
  client.call('app.v1.ActorService/CallActor', { app, actor: 'counter', key, method, json });

async function add(page: Page, n: string, note: string) {
  await page.getByRole('textbox', { name: 'n', exact: true }).fill(n);
  await page.getByRole('textbox', { name: 'note' }).fill(note);
  await button(page, 'Call').click();
}

test('an actor is called, and shows its state, calls and failures', async ({
  page,
  secured,
  signIn,
  expectedFailures,
}) => {
  expectedFailures.push(/(400|500) .*CallActor/);
  const name = 'counted';
  await apply(secured.client, name);
  await signIn(`admin:app/${name}`);
  await page.goto(url('app', { name, tab: 'actors' }));
  await expect(panel(page, 'Script counter.star').getByRole('listitem')).toHaveText(script.trimEnd().split('\n'));
  await page.getByLabel('Key', { exact: true }).fill(markup);
  await button(page, 'Open').click();
  const [state, form, calls] = ['State', 'Call a method', 'Calls'].map((title) => panel(page, title));
  await expect(state).toContainText('does not exist');

  await add(page, huge, '"7"');
  await expect(form).toContainText(new RegExp(`Result\\s+${huge}`));
  await expect(state).toContainText(new RegExp(`note: "7"\\s+total: ${huge}`));
  await expect(panel(page, 'Waits for').getByRole('list', { name: 'Timers' })).toContainText('Timer reset');
  await add(page, `-${huge}0`, markup);
  await expect(form).toContainText(`Rejected: ${markup}`);
  await add(page, 'text', '');
  await expect(form.getByRole('alert')).toContainText('counter.star:3');
  await add(page, '1', markup);
  await expect(state).toContainText(JSON.stringify(markup));
  await expect(calls.locator('.badge')).toHaveText(['ok', 'failed', 'rejected', 'ok']);
  await expect(calls.getByRole('row').last()).toContainText(`insert state.total = ${huge}`);
  await expectPresentable(page, 'actor');
  await calls.getByRole('link').last().click();
  await expect(panel(page, /^State after record/)).toContainText('note: "7"');

  await page.goto(url('app', { name }));
  await expect(page.getByRole('navigation', { name: 'App' }).getByRole('link')).toHaveText([
    'Overview',
    'Edit',
    'Versions',
    'Actors',
  ]);
  await expect(panel(page, 'Actors')).toContainText('add(n, note=…)');
  await expect(panel(page, 'Actors')).toContainText(`of ${markup}: counter.star:3`);
  await expectPresentable(page, 'app-actors-overview');
  await page.getByRole('link', { name: 'counter', exact: true }).click();
  await expect(panel(page, 'Keys of counter').getByRole('link')).toHaveText([markup]);
  await expectPresentable(page, 'app-actors');
  await page.goto(url('search', { q: markup }));
  await expect(calls).toContainText('rejected');

  for (const view of ['', 'apps', 'outcomes', 'review', 'model', 'recommendations', 'sql']) {
    await page.goto(`./${view}`);
    await expect(page.getByRole('heading', { level: 1 })).toBeVisible();
    await expect(page.getByText('Loading…')).toHaveCount(0);
    await expect(page.getByRole('alert'), view).toHaveCount(0);
  }
  await page.getByRole('link', { name: 'Recently active actors' }).click(); // the total exceeds 64 bits
  await expect(panel(page, 'Result')).toContainText('["total"]');
});

test('repeating a call whose result is late runs it once, also after a reload', async ({ page, secured, signIn }) => {
  const app = 'deferred';
  await apply(secured.client, app);
  await signIn(`admin:app/${app}`);
  await page.goto(url('actor', { app, actor: 'counter', key: 'ada', method: 'wait' }));
  await button(page, 'Call').click();
  await expect(panel(page, 'Waits for')).toContainText('a deferred result to 1 caller');
  await expect(button(page, 'Repeat call')).toBeVisible();
  await page.getByLabel('Method', { exact: true }).selectOption('add');
  await expect(page.getByRole('textbox', { name: 'note' })).toBeVisible();
  await page.reload();
  await expect(panel(page, 'Call a method')).toContainText(/The call wait \{\} of .* may have taken effect/s);
  await expectPresentable(page, 'actor-unconfirmed');
  await call(secured.client, app, 'wake');
  await button(page, 'Repeat call').click();
  await expect(panel(page, 'Call a method')).toContainText('"awake"');
  await expect(panel(page, 'State')).toContainText('total: 1');
  await expect(button(page, 'Repeat call')).toHaveCount(0);
});

test('a reader pages through the calls, and a publisher only calls', async ({ page, secured, signIn }) => {
  const app = 'paged';
  await apply(secured.client, app);
  for (let i = 0; i < 52; i++) await call(secured.client, app, 'add', '{"n": 1}');
  await signIn(`read:app/${app}`);
  await page.goto(url('actor', { app, actor: 'counter', key: 'ada' }));
  await expect(panel(page, 'Calls').getByRole('link')).toHaveCount(50);
  await panel(page, 'Calls').getByRole('link').last().click();
  await expect(panel(page, /^State after record/).getByText('total')).toBeInViewport();
  await button(page, 'Next').click();
  await expect(panel(page, 'Calls').getByText('state.total')).toHaveText([/= 2$/, /= 1$/]);
  await expect(panel(page, 'Call a method')).toContainText(`needs the role publish:app/${app}`);

  await signIn(`publish:app/${app}`);
  await page.goto(url('app', { name: app }));
  await page.getByLabel('Key', { exact: true }).fill('ada');
  await button(page, 'Open').click();
  await add(page, '1', '');
  await expect(panel(page, 'Call a method')).toContainText(/Result\s+53/);
  await expect(panel(page, 'Calls')).toHaveCount(0);
});

test('the editor applies a script, and a rollback restores it', async ({ page, secured, signIn, expectedFailures }) => {
  expectedFailures.push(/400 .*ApplyApp/);
  const name = 'scripted';
  const answering = (n: number) => `def answer(ctx):\n    return ${n}\n`;
  const answer = async () => (await call(secured.client, name, 'answer')).json;
  const editor = page.getByLabel('counter.star in Starlark');
  async function confirm(verb: string, version: number) {
    await button(page, `${verb}…`).click();
    await expect(page.getByRole('dialog')).not.toContainText('not sent');
    await button(page, verb).click();
    await expect(page.getByText(`version ${version} is active`)).toBeVisible();
  }
  await apply(secured.client, name, answering(1));
  await signIn(`admin:app/${name}`);
  await page.goto(url('app', { name, tab: 'edit' }));
  await editor.fill('def answer(ctx):\n    return typo\n');
  await expect(panel(page, 'Script counter.star').getByRole('listitem')).toContainText(/Line 2.*typo/s);
  await editor.fill(answering(3));
  await apply(secured.client, name, answering(2));
  await expect(panel(page, 'Version 2 changed counter.star after you began')).toBeVisible();
  await expect(button(page, 'Apply…')).toBeDisabled();
  await button(page, 'Keep my text').click();
  await expect(button(page, 'Apply…')).toBeEnabled();
  await expectPresentable(page, 'app-edit-script');
  await confirm('Apply', 3);
  expect(await answer()).toBe('3');

  await page.getByLabel('File in YAML').fill(`${appFile(name)}  other: {file: other.star}\n`);
  await expect(panel(page, 'File')).toContainText('Enter the text of other.star below');
  await page.getByLabel('other.star in Starlark').fill(answering(4));
  await confirm('Apply', 4);
  expect(await answer()).toBe('3');

  await page.goto(url('app', { name, tab: 'versions', version: '2' }));
  await expect(panel(page, 'What version 2 changed').getByRole('insertion')).toContainText('return 2');
  await confirm('Roll back', 5);
  expect(await answer()).toBe('2');
});

test('a pasted space makes no second actor, and a key with one looks different', async ({ page, secured, signIn }) => {
  const app = 'spaced';
  await apply(secured.client, app);
  await call(secured.client, app, 'add', '{"n": 1}');
  await call(secured.client, app, 'add', '{"n": 2}', 'ada ');
  await signIn(`read:app/${app}`);
  for (const [typed, shown, total] of [
    ['ada ', 'ada', 1],
    ['"ada "', '"ada "', 2],
  ] as const) {
    await page.goto(url('app', { name: app, tab: 'actors' }));
    await expect(panel(page, 'Keys of counter').getByRole('link')).toHaveText(['ada', '"ada "']);
    await page.getByLabel('Key', { exact: true }).fill(typed);
    await button(page, 'Open').click();
    await expect(panel(page, 'State')).toContainText(`total: ${total}`);
    await expect(page.getByRole('heading', { level: 1 }).locator('bdi')).toHaveText(shown);
  }
});

test('a key can be typed as it is shown', () => {
  const keys = ['ada', 'a da', 'ada ', ' ada', 'ada  ', 'a  da', 'ada\u00a0', '"ada"', '"ada ', markup];
  const rendered = keys.map((key) => showKey(key).replace(/\s+/g, ' ').trim());
  expect(rendered.map(typedKey)).toEqual(keys);
});

test('values keep their digits and their types', () => {
  expect(parseVerbatim(`{"a\\":":[${huge},1.0,"1",null]}`)).toEqual({ 'a":': [huge, '1.0', '"1"', null] });
  const values: [string, string][] = Object.entries({ n: huge, text: '1, "x": 2', left: '' });
  expect(argumentsOf(values, ' {"more": 1.0} ')).toBe(`{"n": ${huge}, "text": "1, \\"x\\": 2", "more": 1.0}`);
  expect(() => argumentsOf([], '[1]')).toThrow('JSON object');
});
