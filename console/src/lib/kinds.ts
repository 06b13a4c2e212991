import { createContext } from 'svelte';
import { call, isTransient } from './api';
import { type App, callApps } from './apps';
import type { Kind } from './messages';
import type { Resource } from './resource.svelte';
import { may, mayReadGrains, ownApps } from './roles';

/** The shell loads the kinds once for all views. */
export const [getKinds, setKinds] = createContext<Resource<Kind[]>>();

/** Returns the kinds, with Granary's own helpers last. */
export async function listKinds(signal: AbortSignal): Promise<Kind[]> {
  const { kinds = [] } = await call<{ kinds?: Kind[] }>('KindService/List', {}, signal);
  return kinds.toSorted((a, b) => Number(a.name.startsWith('granary.')) - Number(b.name.startsWith('granary.')));
}

export async function hasGrains(kind: string, signal: AbortSignal): Promise<boolean> {
  const { grains } = await call<{ grains?: unknown[] }>('GrainService/List', { kind, pageSize: 1 }, signal);
  return !!grains?.length;
}

/** A user's kind may have a sample's name, but not its events. */
const isSample = ({ name, events }: Kind) =>
  !/^(user|product|account|merchant|granary\..*)$/.test(name) && events?.[0]?.name.startsWith('granary.');

/** Returns the names of the sample kinds that are known to have no grains, and of their streams. Lists omit them. */
export async function unusedSamples(signal: AbortSignal): Promise<string[]> {
  const samples = (await listKinds(signal)).filter((kind) => isSample(kind) && mayReadGrains(kind.name));
  const used = await Promise.all(samples.map(({ name }) => hasGrains(name, signal).catch(() => true)));
  return samples.flatMap(({ name, streams = [] }, i) => (used[i] ? [] : [name, ...streams]));
}

/** Returns the apps whose grains and streams the user may read. A binary may lack the kinds of apps. */
export async function appNames(signal: AbortSignal): Promise<string[]> {
  if (!may('read')) return ownApps();
  try {
    const { apps = [] } = await callApps<{ apps?: App[] }>('ListApps', {}, signal);
    return apps.map(({ name }) => name);
  } catch (error) {
    if (isTransient(error)) throw error;
    return [];
  }
}

/** Splits "kind/key". The key may contain slashes. */
export function splitGrain(grain: string) {
  const [kind, ...rest] = grain.split('/');
  return { kind, key: rest.join('/') };
}
