import { MediaQuery } from 'svelte/reactivity';

const key = 'granary.theme';
const systemIsDark = new MediaQuery('prefers-color-scheme: dark');
let chosen = $state(localStorage.getItem(key));

export const theme = () => chosen ?? (systemIsDark.current ? 'dark' : 'light');

/** Choosing the system's theme follows the system again. */
export function toggleTheme() {
  const next = theme() === 'dark' ? 'light' : 'dark';
  chosen = (next === 'dark') === systemIsDark.current ? null : next;
  if (chosen) localStorage.setItem(key, chosen);
  else localStorage.removeItem(key);
}
