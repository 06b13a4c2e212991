// A node whose identity provider is oidc-provider, which is OpenID certified. Both listen on loopback.
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import Provider, { type Configuration } from 'oidc-provider';
import { startMembers } from './granary';
import { markup } from './seed';

export const clientId = 'console';

export interface Setup {
  /** Makes the client confidential. */
  secret?: string;
  /** The audience of JWT access tokens, which carry the groups. By default they are opaque, and userinfo has these. */
  api?: string;
  audience?: string;
  nodes?: number;
}

/** The claims of every account, and the lifetime of new tokens. A test may change them at any time. */
const newAccount = () => ({ name: `Zoë ${markup}`, groups: ['Fraud Analysts'], disabled: false, seconds: 3600 });

function configure({ secret, api }: Setup, uis: string[], account: ReturnType<typeof newAccount>): Configuration {
  return {
    clients: [
      {
        client_id: clientId,
        ...(secret ? { client_secret: secret } : { token_endpoint_auth_method: 'none' }),
        grant_types: ['authorization_code', 'refresh_token'],
        redirect_uris: uis,
        post_logout_redirect_uris: uis,
      },
    ],
    claims: { openid: ['sub'], profile: ['name'], groups: ['groups'] },
    findAccount: (_, sub) =>
      account.disabled
        ? undefined
        : { accountId: sub, claims: () => ({ sub, name: account.name, groups: account.groups }) },
    ttl: { AccessToken: () => account.seconds, IdToken: () => account.seconds },
    ...(api && {
      extraTokenClaims: () => ({ groups: ['granary:read:app/api'] }),
      features: {
        resourceIndicators: {
          defaultResource: () => 'urn:api',
          useGrantedResource: () => true,
          getResourceServerInfo: () => ({ scope: '', audience: api, accessTokenFormat: 'jwt' }),
        },
      },
    }),
  };
}

export async function startSingleSignOn(setup: Setup) {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const dir = await mkdtemp(`${tmpdir()}/granary-secret-`);
  await writeFile(`${dir}/secret`, `${setup.secret}\n`);
  const flags = {
    issuer,
    audience: setup.audience ?? clientId,
    'roles-claim': 'groups',
    'group-roles': '"Fraud Analysts"=analyst:app/sso admins=admin',
    'console-client-id': clientId,
    'console-scopes': 'openid profile groups offline_access',
    ...(setup.secret && { 'secret-file': `${dir}/secret` }),
  };
  const options = Object.entries(flags).map(([name, value]) => `--oidc-${name}=${value}`);
  const node = await startMembers(setup.nodes ?? 1, ...options);
  const uis = node.members.map(({ ui }) => ui);

  const account = newAccount();
  const provider = new Provider(issuer, configure(setup, uis, account));
  const requests: Record<string, unknown>[] = [];
  provider.use(async (context, next) => {
    await next();
    requests.push({ path: context.path, ...context.query });
    // Its pages would load a font from the internet.
    if (typeof context.body === 'string') context.body = context.body.replace(/@import url\(.*?\);/g, '');
  });
  server.on('request', provider.callback());

  async function stop() {
    await node.stop();
    server.close().closeAllConnections();
    await rm(dir, { recursive: true });
  }
  return { node, account, received: (path: string) => requests.filter((request) => request.path === path), stop };
}
