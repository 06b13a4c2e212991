import { awaitsRenewal, keepFresh } from './oidc';
import { type Identity, session } from './session.svelte';

const transientCodes = ['disconnected', 'unavailable', 'deadline_exceeded', 'resource_exhausted', 'aborted'];

interface Details {
  reason?: string;
  metadata?: Record<string, string>;
  fieldViolations?: { field: string; description: string }[];
}

export class ApiError extends Error {
  /** The code is one of Connect's, or "disconnected". */
  constructor(
    readonly code: string,
    message: string,
    readonly details: Details = {},
  ) {
    super(message);
  }
}

export const hasCode = (error: unknown, code: string) => error instanceof ApiError && error.code === code;
export const isTransient = (error: unknown) => transientCodes.some((code) => hasCode(error, code));
export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));
export const disconnected = () => new ApiError('disconnected', 'The node does not respond.');

const apiURL = (path: string) => new URL(`../${path}`, location.href).href;

/** A renewed token may have other roles. After a failure, the next renewal reads them again. */
async function updateRoles() {
  const { roles } = await call<Identity>('AuthService/WhoAmI', {}).catch((error): Identity => {
    if (hasCode(error, 'permission_denied')) session.end(error.message);
    return {};
  });
  if (roles && String(roles) !== String(session.roles)) session.roles = roles;
}

/** Sends a request with the session's credential. Every failure is an ApiError. */
export async function request(path: string, init: RequestInit, headers: Record<string, string>): Promise<Response> {
  await keepFresh(updateRoles);
  if (awaitsRenewal()) throw new ApiError('unavailable', 'The identity provider does not respond.');
  const credential: Record<string, string> = session.token ? { Authorization: `Bearer ${session.token}` } : {};
  if (session.grant?.accessToken) credential['Granary-Userinfo-Token'] = session.grant.accessToken;
  const response = await fetch(apiURL(path), { ...init, headers: { ...headers, ...credential } }).catch(() => {
    throw disconnected();
  });
  if (response.ok) return response;
  const body: { code?: string; message?: string; details?: { debug?: Details }[] } = await response
    .json()
    .catch(() => ({}));
  if (!body.code && response.status > 500) throw disconnected(); // a proxy answered
  const details: Details = Object.assign({}, ...(body.details ?? []).map((detail) => detail.debug));
  const error = new ApiError(body.code ?? 'unknown', body.message ?? `HTTP status ${response.status}`, details);
  if (error.code === 'unauthenticated' && session.active) session.end(error.message);
  throw error;
}

/** "GrainService/Get" is in granary.v1, and "sql.v1.SQLService/Query" names its own package. */
const methodPath = (method: string) => (method.includes('.') ? 'granary.' : 'granary.v1.') + method;

export async function call<T>(method: string, message: object, signal?: AbortSignal, seconds = 30): Promise<T> {
  const deadline = AbortSignal.timeout(seconds * 1000);
  try {
    const response = await request(
      methodPath(method),
      {
        method: 'POST',
        body: JSON.stringify(message),
        signal: AbortSignal.any(signal ? [signal, deadline] : [deadline]),
      },
      { 'Content-Type': 'application/json' },
    );
    return await response.json();
  } catch (error) {
    if (deadline.aborted) throw new ApiError('deadline_exceeded', `The node did not answer within ${seconds} seconds.`);
    throw error instanceof ApiError ? error : disconnected();
  }
}

export async function query<T>(grain: string, type: string, json: object, signal: AbortSignal): Promise<T> {
  const message = { grain, type, json, format: 'STATE_FORMAT_JSON' };
  return (await call<{ json: T }>('GrainService/Query', message, signal)).json;
}

export const newEventId = () =>
  'console-' + Array.from(crypto.getRandomValues(new Uint32Array(3)), (n) => n.toString(36)).join('');

/** Returns a call as a POSIX shell command, with a placeholder for the credential. */
export function curl(method: string, message: object): string {
  const quote = (text: string) => `'${text.replaceAll("'", `'\\''`)}'`;
  const escape = (text: string) => text.replace(/[^]/g, (c) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'));
  const body = JSON.stringify(message).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, escape); // invisible in a terminal
  const credential = session.token ? '-H "Authorization: Bearer $GRANARY_TOKEN"' : '--cert client.crt --key client.key';
  return [
    `curl -sS ${quote(apiURL(methodPath(method)))}`,
    ...(session.principal ? [credential] : []),
    `-H 'Content-Type: application/json'`,
    `--data-raw ${quote(body)}`,
  ].join(' \\\n  ');
}
