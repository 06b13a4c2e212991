import { replacedModels } from '../src/views/apps/model-files';
import { analystTest as test, button, expect, expectPresentable, panel, url } from './fixtures';
import { markup } from './seed';
import { appFile } from './seed-app';

test('readers see each change with its author and message', async ({ page, secured, signIn }) => {
  const name = 'versioned';
  await secured.client.call('app.v1.AppService/ApplyApp', { source: appFile(name), message: 'First rules' });
  const dialog = page.getByRole('dialog');
  const change = (version: number) => panel(page, `What version ${version} changed`);

  await signIn(`admin:app/${name}`);
  await page.goto(url('app', { name, tab: 'edit' }));
  await page.getByLabel('File in YAML').fill(appFile(name).replace('100000', '70000'));
  await button(page, 'Apply…').click();
  await dialog.getByLabel('Message').fill(markup);
  await expectPresentable(page, 'app-apply-message');
  await button(page, 'Apply').click();
  await expect(dialog).toHaveCount(0);
  await expect(page.getByText('version 2 is active')).toBeVisible();
  await page.goto(url('app', { name, tab: 'versions', version: '1' }));
  await button(page, 'Roll back…').click();
  await dialog.getByLabel('Message').press('End');
  await dialog.getByLabel('Message').pressSequentially(': too strict');
  await page.waitForResponse('**/GetApp'); // a poll must not reset the message
  await button(page, 'Roll back').click();
  await expect(page.getByText('version 3 is active')).toBeVisible();

  for (const role of ['read', 'analyst']) {
    await signIn(`${role}:app/${name}`);
    await page.goto(url('app', { name, tab: 'versions' }));
    await expect(change(3)).toContainText('Roll back to version 1: too strict');
    await expect(change(3).getByRole('insertion')).toContainText('cents > 100000');
    await page.getByRole('link', { name: 'Version 1' }).click();
    await expect(change(1)).toContainText(/First rules.*It is the first version/s);
    await page.getByRole('link', { name: 'Version 2' }).click();
    await expect(change(2)).toContainText(markup);
    await expect(change(2)).toContainText('by key:analyst');
    await expect(change(2).getByRole('deletion')).toContainText('cents > 100000');
    await expect(change(2).getByRole('insertion')).toContainText('cents > 70000');
    await expect(button(page, 'Roll back…')).toHaveCount(0);
    await expect(page.getByRole('alert')).toHaveCount(0);
  }
  await expect(page.getByRole('cell', { name: 'key:root' })).toBeInViewport({ ratio: 0.9 });
  await expectPresentable(page, 'app-versions-analyst');
});

test('a harmful apply or rollback shows its harms, and goes live once confirmed', async ({ page, secured, signIn }) => {
  const name = 'harmed';
  const apply = (request: object) => secured.client.call('app.v1.AppService/ApplyApp', request);
  const dialog = page.getByRole('dialog');
  async function confirm(verb: string, request: object, version: number) {
    const { harms } = await apply({ ...request, dryRun: true });
    expect(harms.join()).toContain('twice');
    await button(page, `${verb}…`).click();
    for (const harm of harms) await expect(dialog).toContainText(harm);
    await expectPresentable(page, `app-harms-${version}`);
    await button(page, 'Cancel').click();
    const { app } = await secured.client.call('app.v1.AppService/GetApp', { app: name });
    expect(app.history).toHaveLength(version - 1);
    await button(page, `${verb}…`).click();
    await button(page, 'Discard and apply').click();
    await expect(page.getByText(`version ${version} is active`)).toBeVisible();
  }
  await apply({ source: appFile(name) });
  await signIn(`admin:app/${name}`);

  const source = appFile(name).replace('id: id', 'id: shop');
  await page.goto(url('app', { name, tab: 'edit' }));
  await page.getByLabel('File in YAML').fill(source);
  await confirm('Apply', { source }, 2);

  await page.goto(url('app', { name, tab: 'versions', version: '1' }));
  const rollback = page.waitForRequest((r) => r.url().endsWith('/ApplyApp') && !r.postDataJSON().dryRun);
  await confirm('Roll back', { rollbackApp: name, rollbackVersion: 1 }, 3);
  expect(await (await (await rollback).response())!.json()).toMatchObject({ restores: 1 });
});

test('a replaced model file is a change', () => {
  const kept = { path: 'kept.json', digest: 'a' };
  const before = [kept, { path: 'risk.json', digest: 'b' }];
  const after = [kept, { path: 'risk.json', digest: 'c' }, { path: 'new.json', digest: 'd' }];
  expect([...replacedModels(before, after)]).toEqual(['risk.json']);
});
