import { readdirSync, readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import { exec } from './granary';
import { markup } from './seed';
import { seedApp } from './seed-app';

const examples = new URL('../../examples/apps/', import.meta.url);
const scripted = ['wallet', 'checkout'];
const source = (name: string) =>
  readFileSync(new URL(scripted.includes(name) ? `${name}.yaml` : `${name}/app.yaml`, examples), 'utf8');
const templates = readdirSync(examples, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('/README.md'))
  .map((path) => path.split('/')[0])
  .concat(scripted);
const editor = (page: Page) => page.getByRole('textbox', { name: 'File in YAML' });
const choose = (page: Page, name: string) => page.getByLabel('Template').selectOption(name);

/** Runs each example of the app's overview as its text says. The calls of an actor may depend on each other. */
async function runExamples(page: Page, env: NodeJS.ProcessEnv) {
  const connect = panel(page, /Send an event|Call an actor/);
  await expect(connect).toBeVisible();
  const [first, ...others] = await connect.getByRole('option').allTextContents();
  for (const title of [first, ...others.filter((title) => !title.includes('.'))]) {
    await connect.getByLabel('Example').selectOption(title);
    // The test's node has its own certificate authority.
    const command = `${await connect.locator('pre').textContent()} --insecure -w ' %{http_code}'`;
    expect.soft((await exec('sh', ['-c', command], { env })).stdout, command).toMatch(/ 200$/);
  }
}

test('each template can be created, keeps its own draft and has working examples', async ({
  page,
  secured,
  signIn,
}) => {
  await signIn('admin');
  await page.goto(url('new-app', { template: markup }));
  await expect(editor(page)).toHaveValue(source('card-fraud'));
  await expect(page.getByLabel('Template').getByRole('option')).toHaveCount(templates.length);
  const edited = (name: string) => source(name).replace(/^app: .*/m, () => `app: from-${name} # ${markup}`);
  for (const name of templates) {
    await choose(page, name);
    await expect(editor(page)).toHaveValue(source(name));
    await editor(page).fill(edited(name));
  }
  await expect(button(page, 'Create…')).toBeEnabled();
  await expectPresentable(page, 'new-app-template');
  for (const name of templates) {
    await choose(page, name);
    await expect(editor(page)).toHaveValue(edited(name));
    await button(page, 'Create…').click();
    await page.getByRole('dialog').getByRole('button', { name: 'Create', exact: true }).click();
    await expect(page).toHaveURL(new RegExp(`app\\?name=from-${name}$`));
    const token = await secured.createKey(name, `publish:app/from-${name}`);
    await runExamples(page, { PATH: process.env.PATH, GRANARY_TOKEN: token });
    if (name === 'stripe') await expectPresentable(page, 'new-app-example');
    await page.goBack();
  }

  await editor(page).fill(edited(templates.at(-1)!));
  await expect(panel(page, 'File')).toContainText('already exists; choose another name');
  await expect(button(page, 'Create…')).toBeDisabled();
});

test('an analyst is not offered a new app', async ({ page, secured, signIn }) => {
  await seedApp(secured.client, 'watched');
  await signIn('analyst:app/watched');
  await page.goto('apps');
  await expect(page.getByRole('link', { name: 'watched' })).toBeVisible();
  await expect(button(page, 'New app')).toBeHidden();
  await page.goto('new-app');
  await expect(page.getByText('Creating an app needs the role')).toBeVisible();
  await expectPresentable(page, 'new-app-analyst');
});
