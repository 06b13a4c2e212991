import { analystTest as test, expect, expectPresentable, panel, url } from './fixtures';
import { markup } from './seed';
import { send } from './seed-app';

const app = 'outlet';
const source = `app: outlet
sources:
  shop: {verify: shopify, events: {products/update: catalog}}
events:
  catalog: {fields: {item: string, stock: int}, replaces: true}
  home: {fields: {visitor: string}}
lists:
  promoted: {type: string, columns: {position: int}}
entities:
  visitor: {key: visitor, features: {visits: {count: home}}}
  item: {key: item, features: {stock: {last: catalog.stock}}}
rank:
  home:
    each: item
    from: {current: item.stock}
    pin: lists.promoted
    score: {most: item.stock, least: -item.stock}
    shares: {least: 0}
    split: visitor`;
const feed = Object.entries({ tent: 9, mat: 7, [markup]: 1 }).map(([item, stock]) => ({ item, stock }));

test.beforeAll(async ({ secured: { client } }) => {
  await client.call('app.v1.AppService/ApplyApp', { source });
  await send(client, app, 'catalog', feed);
});

test.afterAll(({ secured: { client } }) => client.call('app.v1.AppService/DeleteApp', { app }));

test('an analyst pins an item, hides it, and previews a variant without traffic', async ({
  page,
  secured,
  signIn,
  expectedFailures,
}) => {
  expectedFailures.push(/400 .*EditList/);
  const item = url('entity', { app, entity: 'item', key: markup });
  const dialog = page.getByRole('dialog');
  const list = panel(page, 'Recommended');
  const preview = () => page.goto(url('recommendations', { app, why: markup }));
  await signIn(`analyst:app/${app}`);

  await send(secured.client, app, 'catalog', [{ item: markup, stock: 2 }]);
  await page.goto(item);
  await expect(panel(page, 'Last row of catalog').getByRole('cell')).toHaveText(['stock', '1', '2']);
  await page.getByRole('button', { name: 'Pin in home…' }).click();
  await dialog.getByLabel('Position').fill('0');
  await dialog.getByRole('button', { name: 'Pin' }).click();
  await expect(dialog).toContainText('a whole number from 1');
  await dialog.getByLabel('Position').fill('2');
  await dialog.getByRole('button', { name: 'Pin' }).click();
  await expect(page.getByText('pinned to position 2 of home')).toBeVisible();
  await expect(page.getByRole('button', { name: 'Allow…' })).toHaveCount(0);
  await expectPresentable(page, 'item-pinned');

  await preview();
  await expect(list.getByRole('link')).toHaveText(['tent', markup, 'mat']);
  await expect(list.getByRole('row', { name: markup })).toContainText('pinned');
  await page.getByLabel('Variant').selectOption('least');
  await expect(list.getByRole('link')).toHaveText(['mat', markup, 'tent']);
  await expectPresentable(page, 'preview-variant');

  await page.goto(item);
  await page.getByRole('button', { name: 'Block…' }).click();
  await expect(dialog).toContainText('No list shows it');
  await dialog.getByRole('button', { name: 'Block' }).click();
  await expect(page.getByRole('button', { name: 'Unlist…' })).toBeVisible();
  await send(secured.client, app, 'catalog', feed);
  await preview();
  await expect(list.getByRole('link')).toHaveText(['tent', 'mat']);
  await expect(panel(page, 'Why is an item missing?')).toContainText('It is blocked.');

  await send(secured.client, app, 'catalog', [{ item: 'mat', delisted: true }]);
  for (const [key, text] of Object.entries({ mat: 'The item is delisted.', rug: 'No row describes this key.' })) {
    await page.goto(url('entity', { app, entity: 'item', key }));
    await expect(panel(page, 'Last row of catalog')).toContainText(text);
  }

  await page.getByRole('button', { name: 'Pin in home…' }).click();
  await dialog.getByRole('button', { name: 'Pin' }).click();
  await expect(dialog).toContainText('no data for the item “rug”');
  await dialog.getByLabel('Pin anyway').check();
  await expectPresentable(page, 'item-unknown');
  await dialog.getByRole('button', { name: 'Pin' }).click();
  await expect(page.getByText('pinned to position 1 of home')).toBeVisible();

  const changes = { added: 1, changed: 2, features: [{ name: 'stock', count: 2 }] };
  for (const report of [
    { importId: 'a', rows: 1200, removed: 3, changes },
    { importId: 'b', problem: `${markup} lacks 2 of the 3 items` },
  ])
    await secured.client.call('app.v1.CatalogService/ReportFeed', {
      app,
      feed: { event: 'catalog', file: markup, ...report },
    });
  await page.goto(url('app', { name: app }));
  const feeds = panel(page, 'Latest feeds').getByRole('row');
  await expect(feeds.nth(1)).toContainText(`${markup} lacks 2 of the 3 items`);
  await expect(feeds.nth(2)).toContainText(/1,200\s*1\s*2\s*3\s*stock 2/);
  await expect(panel(page, 'Sources')).toContainText('The source shop has no secret');
  await expectPresentable(page, 'app-feeds');
  await expect(page.getByRole('row', { name: /^least/ }).first()).toContainText('0%');
  await page.close(); // it would go on reading the app
});
