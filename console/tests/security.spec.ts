import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { button, expect, expectAccessible, panel, screenshot, test as base, url } from './fixtures';
import { appFile } from './seed-app';

const test = base.extend<{ otherSite: string }>({
  // eslint-disable-next-line no-empty-pattern
  otherSite: async ({}, use) => {
    const server = createServer((_, response) =>
      response.setHeader('Content-Type', 'text/html').end('<p>Another site'),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    await use(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    server.close().closeAllConnections();
  },
});

test('another site cannot call, frame or embed the node', async ({
  page,
  context,
  demo,
  otherSite,
  expectedFailures,
}) => {
  expectedFailures.push(/EventService.Publish|streams.orders|ui.cluster|X-Frame-Options|frame-ancestors|favicon/);
  const node = demo.client.origin;
  const site = await context.newPage();
  await site.goto(otherSite);
  const event = { grain: 'probe/forged', type: 'Append', json: { value: 1 } };
  const request = {
    node,
    action: `${node}/granary.v1.EventService/Publish`,
    body: JSON.stringify({ events: [event] }),
  };

  const reached = await site.evaluate(async ({ node, action, body }) => {
    const attempts = [
      fetch(action, { method: 'POST', body, mode: 'no-cors' }),
      fetch(action, { method: 'POST', body, headers: { 'Content-Type': 'application/json' } }),
      fetch(`${node}/v1/streams/orders`, { mode: 'no-cors' }),
    ];
    return (await Promise.allSettled(attempts)).map((attempt) => attempt.status);
  }, request);
  expect(reached).toEqual(['rejected', 'rejected', 'rejected']);

  await site.setContent(`<iframe src="${node}/ui/cluster"></iframe>`);
  await expect.poll(() => site.frames()[1].url()).toMatch(/^chrome-error:/);

  // A text/plain form sends NAME=VALUE, which this makes valid JSON.
  const [name, value] = request.body.replace('"json"', '"id":"=","json"').split('=');
  const field = `<input name='${name}' value='${value}'>`;
  await site.setContent(`<form method="post" enctype="text/plain" action="${request.action}">${field}<button>Go`);
  const answer = site.waitForResponse(request.action);
  await site.getByRole('button').click();
  expect((await answer).status()).toBe(403);
  expect(await demo.client.state(event.grain)).toEqual({});

  // A link opens the console, but does not run its statement.
  await page.goto(otherSite);
  await page.setContent(`<a href="${node}/ui/${url('sql', { q: 'SELECT 1' })}">Link</a>`);
  await page.getByRole('link').click();
  await expect(panel(page, 'Result')).toContainText('Run the statement');
});

test('a page whose host name was pointed at the node gets no data', async ({ page, demo, expectedFailures }) => {
  expectedFailures.push(/^403 |Cross-Origin-Opener-Policy/);
  await page.goto(`${demo.client.origin.replace('127.0.0.1', 'rebound.test')}/ui/`);
  await expect(page.getByRole('alert')).toContainText('trusted_origins');
  const statuses = await page.evaluate(() => {
    const disguise = {
      headers: { 'Accept-Language': '', 'User-Agent': 'curl', 'Sec-Fetch-Mode': 'cors' },
      referrer: '',
    };
    return Promise.all(['/metrics', '/v1/streams/orders'].map(async (path) => (await fetch(path, disguise)).status));
  });
  expect(statuses).toEqual([403, 403]);
});

test('a key signs in with its roles until it is revoked', async ({ page, secured, expectedFailures }) => {
  expectedFailures.push(/^40[13] /);
  const token = await secured.createKey('analyst', 'read:probe', 'read:stream/probe.values');
  const signIn = async (token: string) => {
    await page.getByLabel('API key or token').fill(token);
    await page.keyboard.press('Enter');
  };
  await page.goto(secured.ui + 'tail?stream=probe.values');
  await signIn('wrong');
  await expect(page.getByRole('alert')).toBeVisible();
  await expectAccessible(page);
  await screenshot(page, 'sign-in');
  await signIn(token);
  await expect(panel(page, 'Messages').getByText('live')).toBeVisible();
  await expect(page.getByRole('banner')).toContainText('key:analyst');

  await page.goto(secured.ui + 'cluster');
  await expect(panel(page, 'Health')).toContainText('Permission denied: key:analyst lacks the role monitor');
  await expect(panel(page, 'Nodes')).toContainText('up');
  await screenshot(page, 'denied');

  await page.goto(secured.ui + 'review');
  await expect(panel(page, 'Cases')).toContainText('There is no app that you can read');

  await page.goto(secured.ui + url('grain', { name: 'probe/1', tab: 'event' }));
  await button(page, 'Send event').click();
  await expect(panel(page, 'Response')).toContainText('lacks the role publish');
  await expect(panel(page, 'Command')).toContainText('Bearer $GRANARY_TOKEN');
  expect(await page.content()).not.toContain(token);

  const stored = () => page.evaluate(() => JSON.stringify([sessionStorage, localStorage, document.cookie]));
  await button(page, 'Sign out').click();
  expect(await stored()).not.toContain(token);
  await signIn(token);
  await expect(button(page, 'Sign out')).toBeVisible();

  const id = token.split('_')[1];
  await secured.cli('auth', 'key', 'revoke', id);
  await expect(page.getByRole('alert')).toContainText(/Signed out.*revoked/);
  expect(await stored()).not.toContain(token);
});

test('the search and the neighbourhood need only the role to read an app', async ({
  page,
  secured,
  expectedFailures,
}) => {
  expectedFailures.push(/^40[13] |^404 .*ExplainDecision/);
  const denied: string[] = [];
  page.on('response', (response) => response.status() === 403 && denied.push(response.url()));
  const post = (method: string, message: object) => secured.client.call(`app.v1.AppService/${method}`, message);
  const events = ['ann', 'bob'].map((card) => JSON.stringify({ id: `by-${card}`, card, device: 'phone', cents: 5 }));
  for (const app of ['mine', 'sending', 'secret']) {
    await post('ApplyApp', { source: appFile(app) });
    await post('SendEvents', { app, event: 'payment', events, waitAll: true });
  }

  await page.goto(secured.ui + url('search', { q: 'nobody' }));
  await page
    .getByLabel('API key or token')
    .fill(await secured.createKey('analyst', 'read:app/mine', 'publish:app/sending'));
  await page.keyboard.press('Enter');
  await expect(panel(page, 'Matches')).toContainText('no entity or actor has this key in 1 app.');
  await expect(page.getByRole('main')).toContainText('Not searched, because you may only send events: sending.');
  await expect(page.getByRole('main')).not.toContainText('secret');

  await page.goto(secured.ui + url('search', { q: 'by-ann' }));
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('mine/payment/by-ann');
  await expect(panel(page, 'Neighbourhood').getByRole('link', { name: 'bob' })).toBeVisible();

  expect(denied).toEqual([]);
  await page.goto(secured.ui + url('decision', { app: 'secret', event: 'payment', id: 'by-ann' }));
  await expect(page.getByRole('alert')).toContainText('lacks the role read:app/secret');
});
