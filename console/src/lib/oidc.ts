// The authorization code flow with PKCE. The node verifies the tokens, and is the token endpoint if it has a secret.
import { restore, view } from './router';
import { type Grant, noteKey, type Provider, session } from './session.svelte';

const attemptKey = 'granary.sign-in';
const promptKey = 'granary.prompt';
const timeoutMillis = 15_000;
const retryMillis = 10_000;
/** A laptop may wake before its network does. But a refusal without CORS headers looks the same, and is final. */
const maxLateFailures = 3;

interface Attempt {
  provider: Provider;
  state: string;
  nonce: string;
  verifier: string;
  page: string;
}

type Tokens = Partial<Record<'access_token' | 'id_token' | 'refresh_token', string>> & { expires_in?: number };
type Claims = Partial<Record<'iss' | 'nonce' | 'preferred_username' | 'email' | 'name', string>> & {
  aud?: string | string[];
  iat?: number;
  exp?: number;
};

class Refusal extends Error {
  readonly code: string;

  constructor({ error, error_description }: Record<string, string>) {
    super(
      `The identity provider refused the sign-in: ${error_description ? `${error_description} (${error})` : error}`,
    );
    this.code = error;
  }
}

const home = () => new URL('.', location.href).href;
const base64url = (bytes: Uint8Array) =>
  btoa(String.fromCharCode(...bytes))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '');
const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

/** An opaque token has no claims. */
function claimsOf(token = ''): Claims {
  try {
    const bytes = atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/'));
    return { ...JSON.parse(new TextDecoder().decode(Uint8Array.from(bytes, (c) => c.charCodeAt(0)))) };
  } catch {
    return {};
  }
}

const isFor = ({ aud }: Claims, audience: string) => [aud].flat().includes(audience);

function leaveFor(endpoint: string, params: Record<string, string | null>) {
  const url = new URL(endpoint);
  for (const [name, value] of Object.entries(params)) if (value) url.searchParams.set(name, value);
  location.assign(url);
}

/** Returns null if the node has no client id for the console, or is of an earlier release. */
export async function findProvider(signal: AbortSignal): Promise<Provider | null> {
  const response = await fetch('sign-in.json', { signal });
  if (response.status === 404) return null;
  if (!response.ok) throw new Error(`Single sign-on is unavailable: ${(await response.text()).slice(0, 200)}`);
  const provider: Provider = await response.json();
  return provider.client_id ? provider : null;
}

const isGoogle = ({ issuer }: Provider): boolean => new URL(issuer).hostname === 'accounts.google.com';
const wantsOffline = ({ scope }: Provider): boolean => scope.split(' ').includes('offline_access');

/** Google refuses the scope offline_access, and takes the parameter access_type instead. */
function scopeOf(provider: Provider): string {
  const scopes = provider.scope.split(' ');
  return scopes.filter((scope) => scope !== 'offline_access' || !isGoogle(provider)).join(' ');
}

/** OIDC grants offline_access only with a consent. Entra ID needs none, and could make users wait for an administrator. */
function needsConsent(provider: Provider): boolean {
  const { hostname } = new URL(provider.issuer);
  const isEntra = /(^|\.)(microsoftonline\.(com|us|cn)|ciamlogin\.com|windows\.net)$/.test(hostname);
  return wantsOffline(provider) && !isEntra;
}

function promptOf(provider: Provider): string {
  const account = sessionStorage.getItem(promptKey) && (isGoogle(provider) ? 'select_account' : 'login');
  return [account, needsConsent(provider) && 'consent'].filter(Boolean).join(' ');
}

export async function startSignIn(provider: Provider) {
  if (!isSecureContext) throw new Error('Single sign-on needs HTTPS.');
  const attempt: Attempt = { provider, state: random(), nonce: random(), verifier: random(), page: location.href };
  const challenge = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(attempt.verifier));
  sessionStorage.setItem(attemptKey, JSON.stringify(attempt));
  leaveFor(provider.authorization_endpoint, {
    response_type: 'code',
    client_id: provider.client_id,
    redirect_uri: home(),
    scope: scopeOf(provider),
    access_type: isGoogle(provider) && wantsOffline(provider) ? 'offline' : null,
    state: attempt.state,
    nonce: attempt.nonce,
    code_challenge: base64url(new Uint8Array(challenge)),
    code_challenge_method: 'S256',
    // Without this, Auth0 issues an opaque access token.
    audience: provider.audience === provider.client_id ? null : provider.audience,
    prompt: promptOf(provider),
  });
}

async function requestTokens({ token_endpoint, client_id }: Provider, params: Record<string, string>): Promise<Tokens> {
  const body = new URLSearchParams({ client_id, ...params });
  // Under the page's own referrer policy, some browsers send "Origin: null".
  const init = { method: 'POST', body, referrerPolicy: 'origin', signal: AbortSignal.timeout(timeoutMillis) } as const;
  const response = await fetch(token_endpoint, init).catch(() => {
    throw new Error(`The identity provider does not respond, or does not allow the origin ${location.origin} (CORS).`);
  });
  const answer = await response.json().catch(() => ({}));
  if (response.ok) return answer;
  if (answer.error && response.status < 429) throw new Refusal(answer);
  throw new Error(`The sign-in failed: ${answer.error_description ?? `HTTP status ${response.status}`}`);
}

/** An access token can be opaque or meant for the provider's own API. That of Cognito names no audience. */
function chooseToken({ audience, issuer }: Provider, { access_token, id_token }: Tokens): string {
  const access = claimsOf(access_token);
  const forNode = isFor(access, audience) || ('token_use' in access && !access.aud);
  if (forNode && access.iss === issuer) return access_token!;
  if (isFor(claimsOf(id_token), audience)) return id_token!;
  throw new Error(`The identity provider issued no token for the audience ${audience}. Check oidc.audience.`);
}

function adopt(grant: Omit<Grant, 'renewAt' | 'expiresAt' | 'lateFailures'>, tokens: Tokens) {
  const token = chooseToken(grant.provider, tokens);
  // Only the lifetime counts, because the browser's clock may be wrong. A provider may backdate iat.
  const now = Date.now();
  const { iat = now / 1000, exp = 0 } = claimsOf(token);
  const lifetime = Math.min(exp - iat, tokens.expires_in ?? Infinity) * 1000;
  session.use(token, {
    ...grant,
    idToken: tokens.id_token ?? grant.idToken,
    accessToken: tokens.access_token,
    refreshToken: tokens.refresh_token ?? grant.refreshToken,
    lateFailures: 0,
    renewAt: now + lifetime / 2,
    expiresAt: now + lifetime,
  });
}

/** If the provider has redirected to this page, returns to the page that the user asked for and redeems the code. */
export async function finishSignIn() {
  const answer = Object.fromEntries(new URLSearchParams(location.search));
  if (view() || !(answer.code || answer.error)) return;
  const attempt: Attempt | null = JSON.parse(sessionStorage.getItem(attemptKey) ?? 'null');
  sessionStorage.removeItem(attemptKey);
  restore(attempt?.page ?? home());
  if (!attempt || answer.state !== attempt.state) {
    if (session.token) return; // the Back button repeats an earlier redirect
    throw new Error('This sign-in was not started in this tab, or was already used. Sign in again.');
  }
  if (answer.error) throw new Refusal(answer);
  const { provider } = attempt;
  const tokens = await requestTokens(provider, {
    grant_type: 'authorization_code',
    code: answer.code,
    redirect_uri: home(),
    code_verifier: attempt.verifier,
  });
  const id = claimsOf(tokens.id_token);
  if (id.nonce !== attempt.nonce || id.iss !== provider.issuer || !isFor(id, provider.client_id))
    throw new Error('The identity provider returned no ID token for this sign-in.');
  adopt({ provider, idToken: tokens.id_token!, name: id.name ?? id.preferred_username ?? id.email }, tokens);
  sessionStorage.removeItem(promptKey);
}

/** Entra ID needs the scopes again. Other providers refuse them, for example if they have granted only some. */
async function refresh({ provider, refreshToken }: Grant): Promise<Tokens> {
  const params = { grant_type: 'refresh_token', refresh_token: refreshToken! };
  try {
    return await requestTokens(provider, { ...params, scope: scopeOf(provider) });
  } catch (error) {
    if (!(error instanceof Refusal) || !['invalid_scope', 'invalid_request'].includes(error.code)) throw error;
    return requestTokens(provider, params);
  }
}

let renewal: Promise<void> | undefined;

async function renew(grant: Grant, onrenewed: () => void) {
  let tokens: Tokens | undefined;
  try {
    tokens = await refresh(grant);
    if (session.grant !== grant) return; // the user has signed out
    adopt(grant, tokens);
    onrenewed();
  } catch (error) {
    if (session.grant !== grant) return;
    // The current token serves until it expires.
    const lateFailures = grant.lateFailures + Number(Date.now() > grant.expiresAt);
    // A response without a token for the node may still have replaced the refresh token. The next try is at the expiry.
    const newest = tokens?.refresh_token ?? grant.refreshToken;
    const renewAt = Math.max(Date.now() + retryMillis, tokens ? grant.expiresAt - timeoutMillis : 0);
    const wasLastTry = tokens ? renewAt > grant.expiresAt : lateFailures >= maxLateFailures;
    const refreshToken = error instanceof Refusal || wasLastTry ? undefined : newest;
    session.use(session.token, { ...grant, refreshToken, lateFailures, renewAt });
  }
}

/** Renews a token that is due, and waits for that if it is about to expire. A refresh token may work only once. */
export async function keepFresh(onrenewed: () => void) {
  const { grant } = session;
  if (!grant?.refreshToken || Date.now() < grant.renewAt) return;
  renewal ??= renew(grant, onrenewed).finally(() => (renewal = undefined));
  if (Date.now() > grant.expiresAt - timeoutMillis) await renewal;
}

export const awaitsRenewal = () => !!session.grant?.refreshToken && Date.now() > session.grant.expiresAt;

/** Keeps the provider from silently signing in the same account again. */
export const askForAccount = () => sessionStorage.setItem(promptKey, 'login');

export function signOut() {
  const { grant } = session;
  session.end();
  sessionStorage.removeItem(noteKey);
  if (!grant) return;
  askForAccount();
  const { end_session_endpoint, client_id } = grant.provider;
  if (end_session_endpoint)
    leaveFor(end_session_endpoint, { client_id, id_token_hint: grant.idToken, post_logout_redirect_uri: home() });
}
