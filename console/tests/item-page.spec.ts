import { expect, panel, test, url } from './fixtures';

const app = 'paired';
const source = `
app: paired
events:
  view: {fields: {visitor: string, item: string, page: string}, owner: visitor}
entities:
  visitor: {key: visitor, features: {views: {count: view}}}
  item: {key: item, features: {views: {count: view}, also: {together: view.item, by: visitor, n: 8}}}`;

test('an item lists its own views once, and none of the items paired with it', async ({ page, demo }) => {
  const call = (method: string, message: object) => demo.client.call(`app.v1.AppService/${method}`, message);
  await call('ApplyApp', { source });
  for (const item of ['tent', 'stove', 'lamp']) {
    const events = [JSON.stringify({ visitor: 'ann', item, page: `about-${item}` })];
    await call('SendEvents', { app, event: 'view', events, waitAll: true });
  }

  await page.goto(url('entity', { app, entity: 'item', key: 'stove' }));
  const recent = panel(page, 'Recent events');
  await expect(recent.getByText(/^about-/)).toHaveText(['about-stove']);
  await expect(recent).toContainText('A pair of a together feature');
  await page.close(); // it would go on reading the app
  await call('DeleteApp', { app });
});
