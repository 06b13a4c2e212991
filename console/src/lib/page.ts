import { param } from './router';

const size = 100;

/** Pages a list that the API returns whole. The token is an offset. */
export function localPage<T>(all: T[]) {
  const start = Math.max(0, parseInt(param('page')) || 0);
  return { rows: all.slice(start, start + size), next: start + size < all.length ? String(start + size) : undefined };
}
