import { analystTest as test, expect, expectPresentable, panel, url } from './fixtures';
import { markup } from './seed';
import { send } from './seed-app';

const app = 'boutique';
const source = `app: boutique
events:
  catalog: {fields: {item: string, parent: string, stock: int}}
  view: {fields: {visitor: string, item: string}, owner: visitor}
  home: {fields: {id: string, visitor: string}, id: id}
  search: {fields: {visitor: {type: string, from: users.0.id, required: true}, least: int}}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}, visits: {count: home}}}
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      parent: {last: catalog.parent}
      shown: {count: home_shown}
      also: {together: view.item, by: visitor}
rank:
  home:
    each: item
    from: [request, {item.also: visitor.seen}]
    exclude: visitor.seen
    where: item.stock > 0
    at_most: {item.parent: 1}
    score: item.stock
  search: {each: item, from: request, exclude: visitor.seen, where: item.stock >= least}`;

test.beforeAll(async ({ secured: { client } }) => {
  await client.call('app.v1.AppService/ApplyApp', { source });
  const stocks = Object.entries({ tent: 9, [markup]: 8, mat: 7, 'mat-xl': 6, kettle: 5, lamp: 0 });
  await send(
    client,
    app,
    'catalog',
    stocks.map(([item, stock]) => ({ item, stock, parent: item.replace('-xl', '') })),
  );
  const views = ['tent', markup, 'mat', 'mat-xl', 'lamp'].map((item) => ({ visitor: 'ada', item }));
  await send(client, app, 'view', [...views, { visitor: markup, item: 'tent' }]);
});

test("an analyst sees a visitor's list and why items are missing, and records nothing", async ({
  page,
  secured,
  signIn,
}) => {
  const journals = () =>
    secured.client.call('v1.GrainService/List', { kind: 'granary.entity', prefix: `${app}/visitor/` });
  const before = await journals();
  await signIn(`analyst:app/${app}`);
  await page.goto('recommendations');
  await panel(page, 'Keys of visitor').getByRole('link', { name: markup }).click();
  const list = panel(page, 'Recommended');
  await expect(list.getByRole('link')).toHaveText([markup, 'mat']);
  await expect(list.getByRole('row', { name: markup })).toContainText('item.also');
  await expect(panel(page, 'Features of the request')).toContainText(/visitor.seen\s*tent/);

  const why = panel(page, 'Why is an item missing?');
  for (const [item, answer] of Object.entries({
    [markup]: `${markup} is in the list, at position 1.`,
    tent: 'It is excluded: "tent" is in visitor.seen.',
    lamp: 'It fails a condition: item.stock 0 <= 0.',
    lmap: 'There is no such item',
    'mat-xl': 'item.parent "mat" has reached its limit of 1.',
    kettle: 'No source offers it',
  })) {
    await why.getByLabel('Item').fill(item);
    await expect(why).toContainText(answer);
  }
  await page.getByLabel('items').fill('kettle, lamp');
  await expect(list.getByRole('row', { name: 'kettle' })).toContainText('request');
  await page.getByLabel('limit').fill('2');
  await expect(why).toContainText(/Other items took all positions.\s*Its score is 5/);
  await expectPresentable(page, 'app-recommendations');
  expect(before.grains).toHaveLength(2);
  expect(await journals()).toEqual(before);
});

test('a request takes required, nested and numeric fields', async ({ page, signIn, expectedFailures }) => {
  expectedFailures.push(/400 .*PreviewEvent/);
  await signIn(`read:app/${app}`);
  await page.goto(url('recommendations', { 'field.least': '6', why: 'tent' }));
  await page.getByLabel('Ranking').selectOption('search');
  const list = panel(page, 'Recommended');
  await expect(list).toContainText('needs a value for visitor, items');
  await page.getByRole('searchbox', { name: 'visitor' }).fill(markup);
  await page.getByLabel('items').fill('["tent",');
  await expect(list.getByRole('alert')).toContainText('JSON');
  await page.getByLabel('items').fill('["tent", "mat", "kettle"]');
  await expect(list.getByRole('link')).toHaveText(['mat']);
  await page.getByLabel('least').fill('many');
  await expect(list.getByRole('alert')).toContainText('least');

  await signIn('analyst:app/other');
  await page.goto('recommendations');
  await expect(page.getByText('You can read no app with a rank section.')).toBeVisible();
});
