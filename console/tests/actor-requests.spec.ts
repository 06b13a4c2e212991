import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { text } from 'node:stream/consumers';
import { requestRows, waitingText } from '../src/views/actor/requests';
import { analystTest, button, expect, expectPresentable, panel, url } from './fixtures';
import { startSecured } from './granary';
import { markup } from './seed';

/** The node may call the bank, which responds with the status in a request's body. */
const test = analystTest.extend<object, { bank: string }>({
  bank: [
    // eslint-disable-next-line no-empty-pattern
    async ({}, use) => {
      const server = createServer(async (request, response) => {
        response.writeHead(Number(await text(request))).end(markup);
      });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      await use(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
      server.close();
    },
    { scope: 'worker' },
  ],
  secured: [
    async ({ bank }, use) => {
      const dir = await mkdtemp(`${tmpdir()}/granary-connectors-`);
      await writeFile(`${dir}/default`, `whsec_${'a'.repeat(44)}`);
      await writeFile(`${dir}/connectors.yaml`, JSON.stringify({ webhooks: { allow: [bank], secrets_dir: dir } }));
      const node = await startSecured('--connectors', `${dir}/connectors.yaml`);
      await use(node);
      await node.stop();
      await rm(dir, { recursive: true });
    },
    { scope: 'worker', timeout: 300_000 },
  ],
});

const appFile = (name: string, bank: string) => `app: ${name}
events: {placed: {fields: {order: string, note: string}}}
entities: {buyer: {key: order, features: {orders: {count: placed}}}}
actors: {order: {file: order.star, events: {placed: order}}}
endpoints:
  bank: {url: "${bank}/pay", timeout: 1h}
  idle: {url: "${bank}/idle"}
`;
const scripts = {
  'order.star': `def place(ctx, note):
    ctx.send("placed", {"order": ctx.key, "note": note})

def on_placed(ctx, event, decision):
    ctx.http("bank", "accepted", 200, then = "_done")
    ctx.http("bank", event["note"], 503, then = "_done")
    ctx.http("bank", event["note"] + "2", 404)
    ctx.call("order/stock", "hold", then = "_done")
    ctx.after("expire", 3600, "hold")

def hold(ctx):
    ctx.defer()

def _done(ctx, result, error):
    pass
`,
};
const id = '<img/src=x>';

test('an actor and its app show the requests that wait or fail', async ({ page, secured, bank, signIn }) => {
  const app = 'shop';
  const order = { app, actor: 'order', key: markup };
  await secured.client.call('app.v1.AppService/ApplyApp', { source: appFile(app, bank), scripts });
  await secured.client.call('app.v1.ActorService/CallActor', { ...order, method: 'place', object: { note: id } });
  await signIn(`read:app/${app}`);
  await page.goto(url('actor', order));
  await expect(panel(page, 'Waits for').getByRole('listitem')).toHaveText([
    /Request <img\/src=x> to the endpoint bank\s+then\s+_done\s+Since .+, until .+\s+retrying\s+HTTP 503/,
    /Call hold of order\/stock\s+then\s+_done\s+Since/,
    /Timer expire/,
  ]);
  const call = (text: string) => panel(page, 'Calls').getByRole('row').filter({ hasText: text });
  await expect(call('send placed')).toContainText('client');
  await expect(call('on_placed').getByRole('cell').nth(1)).toHaveText('event');
  await expect(call('on_placed')).toContainText(`http bank ${id} 503`);
  await expect(call('"status":200')).toContainText('result from endpoint bank');
  await expect(call('HTTP 404').first()).toContainText('failed');
  await expectPresentable(page, 'actor-requests');
  await page.getByRole('link', { name: 'order/stock' }).click();
  await expect(panel(page, 'Waits for')).toContainText('a deferred result to 1 caller');

  await page.goto(url('app', { name: app }));
  await expect(panel(page, 'Actors')).toContainText('on_placed by order');
  await expect(panel(page, 'Requests').getByRole('cell')).toContainText([
    `${bank}/pay`,
    /^1\s+since/,
    /^1\s+HTTP 503/,
    /^1\s+The latest was <img\/src=x>2 of\s+order\/.*HTTP 404/s,
    `${bank}/idle`,
    '0',
    '0',
    '0',
  ]);
  await expectPresentable(page, 'app-requests');
  await panel(page, 'Requests').getByRole('link').click();
  await expect(page.getByRole('heading', { level: 1 })).toContainText(markup);

  await signIn(`publish:app/${app}`);
  await page.goto(url('app', { name: app }));
  await expect(page.getByLabel('Key', { exact: true })).toBeVisible();
  await expect(page.getByRole('main')).not.toContainText('bank');
});

test('the editor checks endpoints and events', async ({ page, secured, bank, signIn, expectedFailures }) => {
  expectedFailures.push(/400 .*ApplyApp/);
  const name = 'edited';
  const source = appFile(name, bank);
  await secured.client.call('app.v1.AppService/ApplyApp', { source, scripts });
  await signIn(`admin:app/${name}`);
  await page.goto(url('app', { name, tab: 'edit' }));
  const editor = page.getByLabel('File in YAML');
  await editor.fill(source.replace('timeout: 1h', 'timeout: 2h'));
  await expect(page.getByRole('listitem').filter({ hasText: 'endpoint bank' })).toContainText('timeout: 2h');
  await editor.fill(source.replace('placed: order', 'placed: typo'));
  await expect(panel(page, 'File').getByRole('listitem')).toContainText(/Line 4.*typo/s);
  await editor.fill(source.replace(`${bank}/pay`, `${bank.replace('http', 'https')}/pay`));
  await expect(panel(page, 'File').getByRole('listitem')).toContainText(/Line 5.*not on the allow list/s);
  await expect(button(page, 'Apply…')).toBeDisabled();
});

test('unsent events are listed a few at a time', async ({ page, secured, bank, signIn }) => {
  const app = 'unsent';
  await secured.client.call('app.v1.AppService/ApplyApp', { source: appFile(app, bank), scripts });
  await signIn(`read:app/${app}`);
  const requests = Array(30).fill({ event: 'placed', time: '2026-03-01T12:00:00Z', failure: markup });
  await page.route('**/GetActor', (route) => route.fulfill({ json: { json: '{}', exists: true, requests } }));
  await page.goto(url('actor', { app, actor: 'order', key: '1' }));
  const events = panel(page, 'Waits for').getByRole('listitem').filter({ hasText: 'Event placed' });
  await expect(events).toHaveCount(20);
  await expect(events.first()).toContainText(markup);
  await button(page, 'Show more of 30').click();
  await expect(events).toHaveCount(30);
});

test('the table has idle and removed endpoints, and counts events by their actors', () => {
  const endpoints = ['idle', 'bank'].map((name) => ({ name, url: '', timeoutMicros: '1' }));
  const statuses = [{ waiting: '2' }, { endpoint: 'bank', waiting: '1000', more: true }, { endpoint: 'removed' }];
  const rows = requestRows(endpoints, statuses).map((r) => [r.endpoint, !!r.declared, waitingText(r, r.waiting)]);
  expect(rows).toEqual([
    ['idle', true, '0'],
    ['bank', true, 'at least 1,000'],
    [undefined, false, '2 actors'],
    ['removed', false, '0'],
  ]);
});
