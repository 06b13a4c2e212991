// Clicks each button that writes several times in one gesture. It must send its requests once.
import type { Locator, Page, Request } from '@playwright/test';
import { readdir, readFile } from 'node:fs/promises';
import { analystTest as test, button, expect, panel, url } from './fixtures';
import type { Client } from './granary';
import { send } from './seed-app';

const source = (app: string) => `app: ${app}
events:
  payment: {fields: {id: string, card: string, cents: int}, id: id}
  catalog: {fields: {item: string, stock: int}, replaces: true}
  home: {fields: {card: string}}
labels: {fraud: {of: payment, otherwise: false}}
models: {own: {learn: fraud}}
lists: {promoted: {type: string, columns: {position: int}}}
entities:
  card: {key: card, features: {payments: {count: payment}, visits: {count: home}}}
  item: {key: item, features: {stock: {last: catalog.stock}}}
decide: {payment: {entity: card, rules: [{name: large, when: cents > 100, then: review}]}}
rank: {home: {each: item, from: {current: item.stock}, pin: lists.promoted, score: item.stock}}
actors: {wallet: {file: wallet.star, state: {cents: 0}}}
`;
const script = `def deposit(ctx):
    ctx.state["cents"] += 1

def later(ctx):
    for _ in range(4):
        ctx.call("wallet/" + ctx.key, "crash")

def crash(ctx):
    return 1 // ctx.state["cents"]
`;

const writingMethod = /\/(MarkCase|ChangeLists|\w+List|\w+App|AcceptTraining|CallActor|Ask|Retry|Drop|DrainNode)$/;

function writeOf(request: Request) {
  const method = writingMethod.exec(request.url())?.[1];
  if (!method || /^(Get|Backtest)/.test(method)) return undefined;
  const { dryRun, more } = request.postDataJSON();
  return dryRun || more ? undefined : method;
}

/** Clicks twice at once, and a third time after the writes have ended and the page has changed under the pointer. */
async function expectOnce(target: Locator, ...methods: string[]) {
  const page = target.page();
  const [sent, ended]: string[][] = [[], []];
  const into = (list: string[]) => (request: Request) => void (writeOf(request) && list.push(writeOf(request)!));
  const [onSent, onEnded] = [into(sent), into(ended)];
  page.on('request', onSent).on('requestfinished', onEnded);
  await expect(target).toBeEnabled();
  await target.dblclick();
  await expect.poll(() => ended.length).toBeGreaterThanOrEqual(methods.length);
  await expect(page.getByRole('dialog')).toHaveCount(0);
  const roundTrip = () => page.evaluate(() => fetch('../healthz').then(() => new Promise(requestAnimationFrame)));
  await roundTrip();
  await page.mouse.down({ clickCount: 3 });
  await page.mouse.up({ clickCount: 3 });
  await roundTrip();
  page.off('request', onSent).off('requestfinished', onEnded);
  expect(sent, String(target)).toEqual(methods);
  await expect(page.getByRole('dialog')).toHaveCount(0);
}

/** Opens a dialog, and double-clicks the button that confirms it. */
async function confirmOnce(page: Page, opener: string, verb: string, ...methods: string[]) {
  await button(page, opener).click();
  await expectOnce(button(page, verb), ...methods);
}

/** Loses the response of a method once, so that the page offers to repeat the request. */
const loseResponse = (page: Page, method: string) =>
  page.route(`**/${method}`, (route) => route.fetch().then(() => route.abort('aborted')), { times: 1 });

/** Each scenario is named after the components whose buttons it clicks, and has an app of its own. */
const scenarios: Record<string, (page: Page, app: string, client: Client) => Promise<void>> = {
  async 'Queue MarkAndBlock'(page, app) {
    await page.goto(url('review', { source: `app/${app}` }));
    const open = async (n: number) => {
      await panel(page, 'Cases')
        .getByRole('link', { name: `c${n}` })
        .click();
      await expect(panel(page, 'Keys')).toContainText(`c${n}`);
    };
    for (const [i, name] of ['Mark as fraud', 'Mark as genuine', 'Dismiss'].entries()) {
      await open(5 - i);
      await expectOnce(button(page, name), 'MarkCase');
    }
    await open(2);
    await confirmOnce(page, 'Fraud and block…', 'Mark and block', 'MarkCase', 'ChangeLists');
  },

  async Verdict(page, app) {
    await page.goto(url('decision', { app, event: 'payment', id: 'p1' }));
    for (const name of ['Dismiss', 'Mark as fraud', 'Mark as genuine'])
      await expectOnce(button(page, name), 'MarkCase');
  },

  async ChangeList(page, app) {
    await page.goto(url('entity', { app, entity: 'card', key: 'c1' }));
    for (const verb of ['Block', 'Unlist', 'Allow']) await confirmOnce(page, `${verb}…`, verb, 'ChangeLists');
  },

  async 'ChangeRow ReplaceList'(page, app) {
    await page.goto(url('entity', { app, entity: 'item', key: 'tent' }));
    await confirmOnce(page, 'Pin in home…', 'Pin', 'EditList');
    await confirmOnce(page, 'Unpin…', 'Unpin', 'EditList');

    await page.goto(url('app', { name: app, tab: 'lists', list: 'promoted' }));
    await page.getByLabel('Key to add').fill('tent');
    await page.getByLabel('position').fill('1');
    await confirmOnce(page, 'Add…', 'Add', 'EditList');
    await button(page, 'Edit tent').click();
    await page.getByRole('dialog').getByLabel('position').fill('2');
    await expectOnce(button(page, 'Save'), 'EditList');
    await expect(panel(page, 'Rows').getByRole('cell', { name: '2', exact: true })).toBeVisible();
    await confirmOnce(page, 'Remove tent', 'Remove', 'EditList');

    await expect(button(page, 'Remove tent')).toHaveCount(0);
    await button(page, 'Replace from a file…').click();
    const file = { name: 'a.csv', mimeType: 'text/csv', buffer: Buffer.from('key,position\ntent,1') };
    await page.getByRole('dialog').getByLabel('File').setInputFiles(file);
    await expect(page.getByRole('dialog')).toContainText('starting with tent');
    await expectOnce(button(page, 'Replace'), 'ReplaceList');
  },

  async 'Proposal NamedList'(page, app) {
    await page.goto(url('app', { name: app, tab: 'edit' }));
    const withList = source(app)
      .replace('lists: {', 'derive: {weight: "card in lists.risky ? cents : 0"}\nlists: {risky: {type: string}, ')
      .replace('{payments:', '{risk: {sum: payment.weight}, payments:');
    await page.getByLabel('File in YAML').fill(withList);
    await confirmOnce(page, 'Apply…', 'Apply', 'ApplyApp');
    await page.goto(url('app', { name: app, tab: 'lists', list: 'risky' }));
    await confirmOnce(page, 'Leave it empty…', 'Leave empty', 'ReplaceList');
    await expect(page.getByText('version 2 is active')).toBeVisible();
    await page.goto(url('app', { name: app, tab: 'versions', version: '1' }));
    await button(page, 'Roll back…').click();
    await expectOnce(page.getByRole('dialog').getByRole('button').last(), 'ApplyApp');
  },

  async CallForm(page, app) {
    await page.goto(url('actor', { app, actor: 'wallet', key: 'ada', method: 'deposit' }));
    await expectOnce(button(page, 'Call'), 'CallActor');
    await loseResponse(page, 'CallActor');
    await button(page, 'Call').click();
    await expectOnce(button(page, 'Repeat call'), 'CallActor');
    await expect(panel(page, 'State')).toContainText('cents: 2');
  },

  async Form(page, app) {
    await page.goto(url('grain', { name: `probe/${app}`, tab: 'event', type: 'Append' }));
    await page.getByLabel('Edit as JSON').check();
    await page.getByRole('main').getByRole('textbox').fill('{"value": 1}');
    await expectOnce(button(page, 'Send event'), 'Ask');
    await loseResponse(page, 'Ask');
    await button(page, 'Send event').click();
    await expectOnce(button(page, 'Repeat event'), 'Ask');
    await expect(panel(page, 'Response')).toContainText('Applied as event 2.');
  },

  async DeadLetters(page, app, client) {
    await client.call('app.v1.ActorService/CallActor', { app, actor: 'wallet', key: 'ada', method: 'later' });
    await page.goto(url('dead-letters', { app }));
    const buttons = (verb: string) => page.getByRole('button', { name: new RegExp(`^${verb} `) });
    await expect(buttons('Retry')).toHaveCount(4);
    await expectOnce(buttons('Retry').first(), 'Retry');
    await buttons('Drop').first().click();
    await expectOnce(button(page, 'Drop'), 'Drop');
  },

  // A real model takes too long to be held, and a real drain would end the node.
  async 'Trainings Nodes'(page, app) {
    const history = { name: 'own', trainings: [{ number: 1, held: true }], holdReason: 'it stops too much' };
    const nodes = ['1', '2'].map((id) => ({ id, status: 'NODE_STATUS_UP' }));
    const responses = {
      GetAppStats: { models: [{ model: 'own', event: 'payment', history }] },
      AcceptTraining: {},
      ListNodes: { nodes },
      DrainNode: {},
    };
    for (const [method, json] of Object.entries(responses))
      await page.route(`**/${method}`, (route) => route.fulfill({ json }));
    await page.goto(url('model', { source: `app/${app}` }));
    await confirmOnce(page, 'Accept training 1', 'Accept', 'AcceptTraining');
    await page.goto('cluster');
    await confirmOnce(page, 'Drain node 2', 'Drain', 'DrainNode');
  },
};

for (const [i, [components, scenario]] of Object.entries(scenarios).entries()) {
  test(`a double click writes once in ${components}`, async ({ page, secured: { client }, signIn }) => {
    const app = `twice${i}`;
    await client.call('app.v1.AppService/ApplyApp', { source: source(app), scripts: { 'wallet.star': script } });
    await send(client, app, 'catalog', [{ item: 'tent', stock: 1 }]);
    for (const n of [1, 2, 3, 4, 5]) await send(client, app, 'payment', [{ id: `p${n}`, card: `c${n}`, cents: 500 }]);
    await signIn('admin');
    await scenario(page, app, client);
    await page.close(); // it would go on reading the app
    await client.call('app.v1.AppService/DeleteApp', { app });
  });
}

test('every component that writes has a scenario', async () => {
  const views = new URL('../src/views/', import.meta.url);
  const writeNothing = ['Backtest', 'Editor'];
  const found = [];
  for (const path of await readdir(views, { recursive: true })) {
    const name = /(\w+)\.svelte$/.exec(path)?.[1];
    if (name && /new Action\(|<Confirm\b/.test(await readFile(new URL(path, views), 'utf8'))) found.push(name);
  }
  expect(found.sort()).toEqual(
    [...Object.keys(scenarios).flatMap((names) => names.split(' ')), ...writeNothing].sort(),
  );
});
