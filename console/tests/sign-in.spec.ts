import type { Page, Route } from '@playwright/test';
import { button, expect, expectPresentable, panel, test as base, url } from './fixtures';
import { markup } from './seed';
import { appFile, seedApp } from './seed-app';
import { clientId, type Setup, startSingleSignOn } from './single-sign-on';

const test = base.extend<{ setup: Setup; sso: Awaited<ReturnType<typeof startSingleSignOn>> }>({
  setup: [{}, { option: true }],
  sso: async ({ setup }, use) => {
    const sso = await startSingleSignOn(setup);
    await use(sso);
    await sso.stop();
  },
  baseURL: ({ sso }, use) => use(sso.node.ui),
});

test.beforeEach(({ expectedFailures }) => void expectedFailures.push(/^401 /, /favicon/));

const signInButton = (page: Page) => button(page, 'Sign in with 127.0.0.1');
const stored = (page: Page) => page.evaluate(() => JSON.stringify([sessionStorage, localStorage, document.cookie]));
const skipHours = (page: Page, hours: number) => page.clock.setSystemTime(Date.now() + hours * 3600_000);
const jwtPrefix = 'eyJ';

/** Goes to the provider's consent page. It asks for a password only if it has no session, or is told to. */
async function logIn(page: Page, subject = 'u1') {
  await signInButton(page).click();
  await expect(page.locator('.login-submit')).toBeVisible();
  if (!(await page.locator('[name=login]').count())) return;
  await page.locator('[name=login]').fill(subject);
  await page.locator('[name=password]').fill('any');
  await button(page, 'Sign-in').click();
}

async function signIn(page: Page, subject?: string) {
  await logIn(page, subject);
  await button(page, 'Continue').click();
}

test('the button signs in, returns to the page, and signs out at the provider', async ({ page, sso }) => {
  const asked = url('sql', { q: 'SELECT 1' });
  await page.goto(asked);
  await expect(signInButton(page)).toBeVisible();
  await expectPresentable(page, 'single-sign-on');
  await signIn(page);
  await expect(page.getByRole('banner')).toContainText(sso.account.name);
  await expect(page).toHaveURL(asked);
  await expect(panel(page, 'Result'), 'a link from outside does not run').toContainText('Run the statement');
  expect(sso.received('/auth')).toMatchObject([{ prompt: 'consent', code_challenge_method: 'S256' }]);

  await page.goto('./?code=used&state=used');
  await expect(page.getByRole('banner')).toContainText('analyst:app/sso');
  expect(sso.received('/token')).toHaveLength(1);
  expect(sso.received('/me'), 'the node asks for userinfo once').toHaveLength(1);

  await button(page, 'Sign out').click();
  await button(page, 'Yes, sign me out').click();
  await expect(signInButton(page)).toBeVisible();
  expect(await stored(page)).not.toContain(jwtPrefix);
  await signIn(page);
  await expect(button(page, 'Sign out')).toBeVisible();
  expect(sso.received('/auth')[1].prompt).toBe('login consent');
});

test.describe(() => {
  test.use({ setup: { api: 'granary', audience: 'granary' } });
  test('an access token for the node serves with its own roles', async ({ page }) => {
    await page.goto('apps');
    await signIn(page);
    await expect(page.getByRole('banner')).toContainText('read:app/api');
  });
});

test.describe(() => {
  test.use({ setup: { api: 'other' } });
  test('the ID token serves if the access token is for another API', async ({ page, sso }) => {
    await page.goto('apps');
    await signIn(page);
    await expect(page.getByRole('banner')).toContainText('analyst:app/sso');
    await expect(page.getByRole('banner')).toContainText(sso.account.name);
  });
});

test.describe(() => {
  test.use({ setup: { audience: 'granary' } });
  test('a sign-in without a token for the node names the audience', async ({ page }) => {
    await page.goto('apps');
    await signIn(page);
    await expect(page.getByRole('alert')).toContainText('no token for the audience granary');
  });
});

test('a failed sign-in says why, keeps no token, and can be repeated', async ({ page, sso, expectedFailures }) => {
  expectedFailures.push(/\/token|^403 .*WhoAmI/);
  async function expectFailure(message: string) {
    await expect(page.getByRole('alert')).toContainText(message);
    await expect(page).toHaveURL('apps');
    expect(await stored(page)).not.toContain(jwtPrefix);
  }
  const changing = (name: string) => (route: Route) =>
    route.continue({ url: route.request().url().replace(`&${name}=`, `&${name}=other`) });
  const faults: [string, RegExp, (route: Route) => Promise<void>][] = [
    ['was not started in this tab', /\/auth\?/, changing('state')],
    ['no ID token for this sign-in', /\/auth\?/, changing('nonce')],
    ['does not allow the origin https://127.0.0.1', /\/token$/, (route) => route.abort()],
    [
      '(invalid_grant)',
      /\/token$/,
      (route) => route.continue({ postData: route.request().postData()!.replace('&code=', '&code=other') }),
    ],
    [
      `${markup} (access_denied)`,
      /\/token$/,
      (route) => route.fulfill({ status: 400, json: { error: 'access_denied', error_description: markup } }),
    ],
  ];
  await page.goto('apps');
  for (const [message, address, fault] of faults) {
    await page.route(address, fault, { times: 1 });
    await signIn(page);
    await expectFailure(message);
  }
  await logIn(page);
  await page.getByRole('link', { name: 'Cancel' }).click();
  await expectFailure('(access_denied)');
  sso.account.groups = ['admin', 'Fraud'];
  await signIn(page);
  await expectFailure('oidc:u1 has no roles: its claim "groups" is ["admin" "Fraud"], which grants none. Ask an');
  await expectPresentable(page, 'single-sign-on-failed');

  sso.account.groups = ['granary:analyst:app/sso'];
  await signIn(page);
  await expect(panel(page, 'Apps')).toBeVisible();
});

for (const [client, secret] of Object.entries({ public: undefined, confidential: 'only+on/the-node' })) {
  test.describe(`a ${client} client`, () => {
    test.use({ setup: { secret } });

    test('renews a token with its roles, until the provider refuses', async ({ page, sso, expectedFailures }) => {
      expectedFailures.push(/\/token/);
      const tokenEndpoints = new Set<string>();
      page.on('request', (request) => request.url().endsWith('/token') && tokenEndpoints.add(request.url()));
      await skipHours(page, 5); // a wrong clock causes no renewal
      await page.goto('apps');
      await signIn(page);
      await expect(page.getByRole('banner')).toContainText('analyst:app/sso');
      expect(await stored(page)).toContain(clientId);
      expect(await stored(page)).not.toContain('the-node');

      sso.account.groups = ['admins'];
      await page.route('**/token', (route) => route.abort(), { times: 1 });
      await skipHours(page, 7);
      await expect(page.getByRole('banner')).toContainText('disconnected');
      await skipHours(page, 7.1);
      await expect(button(page, 'New app')).toBeVisible();
      expect(sso.received('/token')).toHaveLength(2);
      expect(tokenEndpoints.has(`${sso.node.ui}token`)).toBe(!!secret);

      // The next token really expires.
      sso.account.seconds = 5;
      await skipHours(page, 9);
      await expect.poll(() => sso.received('/token').length).toBeGreaterThan(2);
      sso.account.disabled = true;
      await expect(page.getByRole('alert')).toContainText('Signed out: ');
      expect(await stored(page)).not.toContain(jwtPrefix);
      await expect(signInButton(page)).toBeVisible();
    });
  });
}

test('a renewal outlasts refused scopes and a missing ID token', async ({ page, sso, expectedFailures }) => {
  expectedFailures.push(/\/token/);
  await page.goto('apps');
  await signIn(page);
  await expect(page.getByRole('banner')).toContainText('analyst:app/sso');
  let rotated = '';
  const scopes: (string | null)[] = [];
  await page.route('**/token', async (route) => {
    const scope = new URLSearchParams(route.request().postData()!).get('scope');
    scopes.push(scope);
    if (scope) return route.fulfill({ status: 400, json: { error: 'invalid_scope' } });
    const tokens = await (await route.fetch()).json();
    rotated = tokens.refresh_token;
    await route.fulfill({ json: { ...tokens, id_token: undefined } });
  });
  await skipHours(page, 0.6);
  await expect.poll(async () => !!rotated && (await stored(page)).includes(rotated)).toBe(true);
  expect(scopes).toEqual(['openid profile groups offline_access', null]);

  await page.unroute('**/token');
  sso.account.groups = ['admins'];
  await skipHours(page, 1);
  await expect(button(page, 'New app')).toBeVisible();
});

test('renewals that bring no ID token end at the expiry', async ({ page, sso }) => {
  await page.goto('apps');
  await signIn(page);
  await expect(page.getByRole('banner')).toContainText('analyst:app/sso');
  await page.route('**/token', async (route) => {
    const tokens = await (await route.fetch()).json();
    await route.fulfill({ json: { ...tokens, id_token: undefined } });
  });
  expect(await stored(page)).toContain('refreshToken');
  await skipHours(page, 1.1);
  await expect.poll(() => stored(page)).not.toContain('refreshToken');
  expect(sso.received('/token')).toHaveLength(2);
});

test('Google is asked for offline access with its own parameter', async ({ page, sso }) => {
  await page.goto('apps');
  const settings = await page.evaluate(async () => (await fetch('sign-in.json')).json());
  // Only the name changes. The endpoints are still those of the local provider.
  const json = { ...settings, issuer: 'https://accounts.google.com' };
  await page.route('**/sign-in.json', (route) => route.fulfill({ json }));
  await page.reload();
  await page.getByRole('button', { name: /^Sign in with / }).click();
  await expect(page.locator('.login-submit')).toBeVisible();
  expect(sso.received('/auth')).toMatchObject([
    { scope: 'openid profile groups', access_type: 'offline', prompt: 'consent' },
  ]);
});

test('a note outlasts an expiry, and the verdict shows its reviewer by name', async ({ page, sso }) => {
  const note = page.getByLabel('Note');
  const refusal = { code: 'unauthenticated', message: 'the credential has expired' };
  async function expire() {
    await page.route('**/GetCase', (route) => route.fulfill({ status: 401, json: refusal }), { times: 1 });
    await expect(page.getByRole('alert')).toContainText('Signed out: the credential has expired');
  }
  await seedApp(sso.node.client, 'sso');
  await page.goto(url('review', { state: 'any', key: 'p7' }));
  await signIn(page);
  await panel(page, 'Cases').getByRole('link', { name: markup }).click();
  await note.fill(`Called them ${markup}`);
  await expire();
  await signIn(page);
  await expect(note).toHaveValue(`Called them ${markup}`);
  await expect(panel(page, 'Decision')).toContainText('p7');
  await button(page, 'Mark as fraud').click();
  await expect(panel(page, 'Decision')).toContainText(`Called them ${markup}`);
  await expect(panel(page, 'Decision').getByTitle('oidc:u1')).toHaveText(sso.account.name);
  await expectPresentable(page, 'verdict-by-name');

  await note.fill('For my eyes');
  await expire();
  await page.context().clearCookies();
  await signIn(page, 'u2');
  await expect(panel(page, 'Decision')).toContainText('p7');
  await expect(note, 'another person does not get the note').toHaveValue('');
  await note.fill('For my eyes');
  await button(page, 'Sign out').click();
  await button(page, 'Yes, sign me out').click();
  await expect(signInButton(page)).toBeVisible();
  expect(await stored(page)).not.toContain('For my eyes');
});

test('a version shows its author by name', async ({ page, sso }) => {
  await sso.node.client.call('app.v1.AppService/ApplyApp', { source: appFile('sso') });
  sso.account.groups = ['admins'];
  await page.goto(url('app', { name: 'sso', tab: 'edit' }));
  await signIn(page);
  await page.getByLabel('File in YAML').fill(appFile('sso').replace('100000', '70000'));
  await button(page, 'Apply…').click();
  await button(page, 'Apply').click();
  await expect(page.getByText('version 2 is active')).toBeVisible();

  await page.goto('about:blank'); // the editor goes on checking the file, which an analyst may not do
  sso.account.groups = ['Fraud Analysts'];
  await skipHours(page, 1);
  await page.goto(url('app', { name: 'sso', tab: 'versions' }));
  await expect(page.getByRole('banner')).toContainText('analyst:app/sso');
  await expect(page.getByRole('main').getByTitle('oidc:u1')).toHaveText([sso.account.name, sso.account.name]);
  await expectPresentable(page, 'versions-by-name');
});
