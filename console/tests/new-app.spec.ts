import { readdirSync, readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { analystTest as test, button, expect, expectPresentable, url } from './fixtures';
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

test('each template can be created, and keeps its own draft', async ({ page, signIn }) => {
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
    await page.goBack();
  }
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
