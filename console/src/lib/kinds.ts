import { call } from './api';
import type { Kind } from './messages';

/** Returns the kinds, with Granary's own helpers last. */
export async function listKinds(signal: AbortSignal): Promise<Kind[]> {
  const { kinds = [] } = await call<{ kinds?: Kind[] }>('KindService/List', {}, signal);
  return kinds.toSorted((a, b) => Number(a.name.startsWith('granary.')) - Number(b.name.startsWith('granary.')));
}

/** Splits "kind/key". The key may contain slashes. */
export function splitGrain(grain: string) {
  const [kind, ...rest] = grain.split('/');
  return { kind, key: rest.join('/') };
}
