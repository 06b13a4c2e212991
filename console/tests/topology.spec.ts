import { alwaysLoadEarlier, button, expect, expectAccessible, panel, screenshot, test } from './fixtures';

test('the cluster view works by keyboard, and a drain needs confirmation', async ({ page, expectedFailures }) => {
  expectedFailures.push(/^400 .*DrainNode$/);
  await page.goto('grains');
  await expect(button(page, 'Open')).toBeVisible();
  for (let i = 0; i < 4; i++) await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('main')).toBeFocused();
  await expect(panel(page, 'Health')).toContainText('Healthy');
  await expect(page.getByRole('radio')).toHaveCount(16);
  await expect(button(page, 'Drain demo-c')).toBeVisible();

  await page.keyboard.press('Tab');
  await expect(button(page, 'Drain demo-a')).toBeFocused();
  await page.keyboard.press('Enter');
  await expect(page.getByRole('checkbox')).toBeFocused();
  for (let i = 0; i < 2; i++) await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('dialog').getByRole('alert')).toContainText('replication factor');
  await expectAccessible(page);
  await screenshot(page, 'drain');
  await page.keyboard.press('Escape');
  await expect(button(page, 'Drain demo-a')).toBeFocused();

  for (let i = 0; i < 3; i++) await page.keyboard.press('Tab');
  await page.keyboard.press('ArrowRight');
  await expect(page).toHaveURL(/shard=\d+/);

  await button(page, 'Dark theme').press('Enter');
  await page.reload();
  await expect(page.locator('body')).toHaveCSS('background-color', 'rgb(17, 19, 21)');
});

// The demo's shards are so small that a real move ends between two polls.
test('a move shows its progress', async ({ page }) => {
  const moves = [{ node: '2', what: 'receiving a Raft snapshot', bytesDone: '1048576', bytesTotal: '4194304' }];
  await page.route('**/ListShards', (route) => route.fulfill({ json: { shards: [{ id: '1', leader: '1', moves }] } }));
  await page.goto('cluster');
  await expect(panel(page, 'Moves')).toContainText(/Shard 1 to demo-.: receiving a Raft snapshot\s+1 MiB of 4 MiB/);
});

test('idle grains are not hot, and a slow one has a short bar', async ({ page }) => {
  const grains = [0.25, 0.04, undefined].map((turnsPerSecond, i) => ({
    grain: `probe/${i}`,
    shard: '1',
    node: '1',
    turnsPerSecond,
  }));
  await page.route('**/ListHotGrains', (route) => route.fulfill({ json: { grains } }));
  await page.goto('cluster');
  await expect(panel(page, 'Hot grains').getByRole('link')).toHaveText(['probe/0']);
  await expect(panel(page, 'Hot grains').locator('[aria-hidden] span')).toHaveAttribute('style', /width: 25%/);
});

test('a sole node offers no drain', async ({ page }) => {
  await page.route('**/ListNodes', (route) =>
    route.fulfill({ json: { nodes: [{ id: '1', status: 'NODE_STATUS_UP' }] } }),
  );
  await page.goto('cluster');
  await expect(panel(page, 'Nodes').getByRole('row', { name: 'node 1' })).toBeVisible();
  await expect(panel(page, 'Nodes').getByRole('button')).toHaveCount(0);
});

// A real drain would also end before the clicks.
test('stopping a drain cancels it', async ({ page }) => {
  const nodes = [{ id: '2', name: 'demo-b', drain: 'DRAIN_STATE_UNDER_WAY' }];
  await page.route('**/ListNodes', (route) => route.fulfill({ json: { nodes } }));
  await page.route('**/DrainNode', (route) => route.fulfill({ json: {} }));
  await page.goto('cluster');
  await button(page, 'Stop draining demo-b').click();
  const request = page.waitForRequest('**/DrainNode');
  await button(page, 'Stop draining').click();
  expect((await request).postDataJSON()).toEqual({ node: '2', force: false, cancel: true });
  await expect(page.getByRole('dialog')).toHaveCount(0);
});

test('a drained node has no drain to stop', async ({ page }) => {
  const nodes = [{ id: '1' }, { id: '2', drain: 'DRAIN_STATE_OVER' }, { id: '3', drain: 'DRAIN_STATE_LEFT' }];
  await page.route('**/ListNodes', (route) => route.fulfill({ json: { nodes } }));
  await page.goto('cluster');
  await expect(panel(page, 'Nodes').getByRole('button')).toHaveText(['Drain…']);
});

test('a killed node is reported, and its own console reconnects without losing messages', async ({
  page,
  context,
  demo,
  expectedFailures,
}) => {
  const victim = demo.nodes[2];
  expectedFailures.push(new RegExp(`^net::.*//${victim.listen}/`));
  await demo.client.call('messaging.v1.TopicService/CreateTopic', { topic: { name: 'outage', partitions: 1 } });
  const own = await context.newPage();
  await alwaysLoadEarlier(own);
  await own.goto(`http://${victim.listen}/ui/tail?stream=outage`);
  await expect(own.getByText('No messages yet')).toBeVisible();
  await page.goto('cluster');

  await demo.control('kill', victim.name);
  await expect(own.getByRole('alert')).toContainText('Disconnected from this node');
  await expect(own.getByRole('link', { name: 'demo-a' })).toHaveAttribute(
    'href',
    `//${demo.nodes[0].listen}/ui/tail?stream=outage`,
  );
  await expect(panel(page, 'Health')).toContainText(/Degraded.*2 of 3/s);
  const row = panel(page, 'Nodes').getByRole('row', { name: victim.name });
  await expect(row).toContainText(/down|suspect/);
  await screenshot(page, 'degraded');
  await screenshot(own, 'disconnected');
  const message = { topic: 'outage', batchId: 'outage', messages: [{ text: 'sent meanwhile' }] };
  await demo.client.call('messaging.v1.TopicService/Publish', message);

  await demo.control('restart', victim.name);
  await expect(own.locator('summary')).toHaveText('sent meanwhile');
  await expect(own.getByRole('alert')).toHaveCount(0);
  await own.close();
  await expect(panel(page, 'Health')).toContainText('Healthy');
});

// This is the last test, because the node leaves the cluster.
test('a confirmed drain starts', async ({ page }) => {
  await page.goto('cluster');
  await button(page, 'Drain demo-b').click();
  await page.getByRole('checkbox').check();
  await button(page, 'Drain').click();
  await expect(page.getByRole('dialog')).toHaveCount(0);
  await expect(button(page, 'Drain demo-b')).toHaveCount(0);
  await expect(button(page, 'Drain demo-a')).toBeVisible();
});
