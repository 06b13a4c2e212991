import { expect, expectPresentable, panel, test, url } from './fixtures';
import { granary } from './granary';
import { markup } from './seed';

const app = 'ranked';
const source = `
app: ranked
events:
  catalog: {fields: {item: string, stock: int, title: string}}
  click: {fields: {list: string, item: string, cents: int, jpy_minor: int}}
  home: {fields: {id: string, visitor: string}, id: id}
  order: {fields: {visitor: string, cents: int, currency: string}}
entities:
  visitor: {key: visitor, features: {visits: {count: home}}}
  item: {key: item, features: {stock: {last: catalog.stock}, title: {last: catalog.title}, shown: {count: home_shown}}}
labels:
  clicked: {of: home, by: click.list, item: click.item, amount: click.cents}
  paid: {of: home, by: click.list, amount: click.jpy_minor}
  bought: {of: home}
models: {ctr: {learn: clicked}}
rank:
  home: {each: item, from: request, where: item.stock > 0, split: visitor,
    revenue: {orders: order.cents}, score: {control: item.stock, learnt: ctr}}`;

test('variants are compared, and a list is explained', async ({ page, demo }) => {
  const call = (method: string, message: object) => demo.client.call(`app.v1.AppService/${method}`, message);
  const send = (event: string, events: object[]) =>
    call('SendEvents', { app, event, events: events.map((e) => JSON.stringify(e)), waitAll: true });
  await call('ApplyApp', { source });
  const items = ['sold', markup, 'tea'];
  await send(
    'catalog',
    items.map((item, stock) => ({ item, stock, title: item })),
  );
  const [clicks, misses, orders]: object[][] = [[], [], []];
  for (let i = 0; i < 160; i++) {
    const id = markup + i;
    const { ranking } = await call('Rank', { app, event: 'home', json: JSON.stringify({ id, visitor: id, items }) });
    if (ranking.variant === 'learnt' ? i % 5 !== 1 : i % 4 === 0)
      clicks.push({ list: id, item: markup, cents: 5, jpy_minor: 1500 });
    else misses.push({ id, item: markup, value: false });
    orders.push({ visitor: id, cents: ranking.variant === 'learnt' ? 900 : 400, currency: 'EUR' });
    misses.push({ id, item: 'tea', value: false });
  }
  await send('click', clicks);
  await send('order', [...orders, { visitor: markup + 0, cents: 700, currency: 'jpy' }, { cents: 1 }]);

  await page.goto(url('app', { name: app }));
  const ranking = panel(page, 'Ranking of home');
  await expect(ranking).toContainText('item.stock > 0');
  await expect(ranking.getByRole('row', { name: 'clicked in learnt' })).toContainText('Higher than control');
  await expect(ranking.getByRole('row', { name: 'clicked amount in learnt' })).toContainText('Higher than control');
  const totals = ranking.getByRole('row', { name: 'clicked amount in' }).locator('[data-label=Total]');
  const [control, learnt] = (await totals.allTextContents()).map(Number);
  expect(control + learnt).toBeCloseTo(clicks.length * 0.05);
  await expect(ranking).toContainText('The amounts of clicked are minor units divided by 100');
  const yen = ranking.getByRole('row', { name: 'paid amount in' }).locator('[data-label=Total]');
  await expect(yen).toHaveText([control, learnt].map((sum) => `${(sum * 30_000).toLocaleString('en-US')} JPY`));
  await expect(ranking.getByRole('columnheader', { name: 'Per visitor', exact: true })).toBeVisible();
  await expect(ranking.getByRole('row', { name: 'EUR revenue in learnt' })).toContainText(/\+5\.00.*Higher than/s);
  await expect(ranking.getByRole('row', { name: 'JPY revenue in learnt' })).toContainText('Too little data');
  await expect(ranking).toContainText("orders and refunds without the split's key (1)");
  await expect(ranking.getByRole('row', { name: 'bought in learnt' })).toContainText('Too little data');
  await expect(panel(page, 'Model ctr on home_shown')).toContainText('Not trained yet');
  await expect(page.getByText('decides on no event')).toHaveCount(0);
  await expectPresentable(page, 'app-ranking');
  const shown = await granary('app', 'show', app, '--target', demo.nodes[0].listen);
  expect(shown).toContain('learnt has a higher rate than control, per visitor');
  expect(shown).toContain('learnt has a higher amount than control, per visitor');
  expect(shown).toContain('learnt has a higher net revenue (EUR) than control, per visitor');

  await page.goto(url('entity', { app, entity: 'visitor', key: markup + 0 }));
  await page.getByRole('link', { name: 'list of 2 items' }).click();
  const list = panel(page, 'List');
  await expect(list).toContainText('3 candidates, 1 filtered out');
  await expect(list.getByRole('row').filter({ hasText: markup })).toContainText(/clicked: true.*item.stock 1/s);
  await expectPresentable(page, 'app-ranked-list');
  await page.goto(url('decision', { app, event: 'home', id: markup + 0 }));
  await list.getByRole('link', { name: 'tea' }).click();
  await expect(page.getByRole('link', { name: 'list of 2 items' }).first()).toBeVisible();
  await page.getByRole('link', { name: 'home_shown' }).click();
  await expect(page.getByText('160 rows').first()).toBeVisible();

  await send('clicked_label', misses);

  await call('ApplyApp', { source: source.replace(/score: .*/, 'score: item.stock}') });
  await page.goto(url('app', { name: app }));
  await expect(panel(page, 'Ranking of home until version 1')).toContainText('Higher than control');
  await expect(panel(page, 'Model ctr on home_shown').getByRole('row', { name: 'position' })).toBeVisible();
  await expectPresentable(page, 'app-ranking-ended');
  await page.close(); // it would go on reading the app
  await call('DeleteApp', { app });
});
