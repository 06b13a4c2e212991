// Mirrors internal/auth/role.go, so that the console offers only what the node permits.
import { belongsToApps } from './apps';
import { session } from './session.svelte';
import { splitStream } from './streams';

const permittedBy = {
  monitor: ['monitor', 'read', 'admin'],
  read: ['read', 'analyst', 'admin'],
  label: ['publish', 'analyst', 'admin'],
  publish: ['publish', 'admin'],
  analyst: ['analyst', 'admin'],
  admin: ['admin'],
};

type Action = keyof typeof permittedBy;

/** The scope is a kind, "app/NAME" or "stream/NAME". Without one, the role must be unscoped. */
export const may = (action: Action, scope = '') =>
  !session.principal ||
  permittedBy[action].some((role) => session.roles.includes(role) || session.roles.includes(`${role}:${scope}`));

const scopes = () => ['', ...session.roles.flatMap((role) => role.split(':').slice(1))];

export const mayOnSomeApp = (action: Action) => scopes().some((scope) => /^$|^app\//.test(scope) && may(action, scope));
export const mayOnSomeKind = (action: Action) => scopes().some((scope) => !scope.includes('/') && may(action, scope));

export const mayReadSomeStream = () => scopes().some((scope) => /^$|\//.test(scope) && may('read', scope));

/** Returns the apps that the user may read by a role that names them. */
export const ownApps = () =>
  [...new Set(scopes())]
    .filter((scope) => scope.startsWith('app/') && may('read', scope))
    .map((scope) => scope.slice('app/'.length));

/** Checks the grains of a kind whose keys have a prefix. Entities and actors also belong to their app. */
export const mayOnGrains = (action: Action, kind: string, prefix = '') =>
  may(action, kind) || (belongsToApps(kind) && prefix.includes('/') && may(action, `app/${prefix.split('/')[0]}`));

/** The reserved kinds that a kind requires. Its readers may read them too. */
const helperKinds = Object.entries({
  merchant: ['granary.policy', 'granary.scorer', 'granary.trainer', 'granary.monitor'],
  product: ['granary.trending'],
  user: ['granary.trending'],
  demand: ['granary.top-sellers'],
});

export const mayReadGrains = (kind: string, prefix = '') =>
  mayOnGrains('read', kind, prefix) || helperKinds.some(([by, helpers]) => helpers.includes(kind) && may('read', by));

/** A user's built-in recommendations also read products. */
export const mayRecommend = () => may('read', 'user') && may('read', 'product');

export const mayReadSomeOf = (kind: string) => mayReadGrains(kind) || (belongsToApps(kind) && ownApps().length > 0);

/** Entities and actors take events only through their app, and other reserved kinds only from an admin. */
export const maySendTo = (kind: string) =>
  !belongsToApps(kind) && may(kind.startsWith('granary.') ? 'admin' : 'publish', kind);

export function mayReadStream(name: string) {
  const { stream, app } = splitStream(name);
  return may('read', `stream/${stream}`) || (!!app && may('read', `app/${app}`));
}
