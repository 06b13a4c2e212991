import { isTransient } from './api';

export const retryMillis = 2000;

/** Resolves after a delay, once the tab is visible. */
export async function pause(millis: number) {
  await new Promise((resolve) => setTimeout(resolve, millis));
  if (document.hidden) await new Promise((resolve) => addEventListener('visibilitychange', resolve, { once: true }));
}

interface Options {
  /** Seconds between refreshes. */
  every?: number;
  /** Pause for at least this multiple of the last load's duration, so that a costly one is repeated less often. */
  pausePerLoad?: number;
  /** Keep the previous value while one for new inputs loads. */
  keep?: boolean;
}

/** Data that a component loads. It loads again when the state that `load` reads before its first await changes. */
export class Resource<T> {
  value = $state.raw<T>();
  error = $state.raw<unknown>();
  /** True while a request is under way. Not reactive. */
  loading = false;
  #reloads = $state(0);

  constructor(load: (signal: AbortSignal) => Promise<T>, { keep, ...pacing }: Options = {}) {
    let loaded = 0;
    $effect(() => {
      if (!keep && loaded === this.#reloads) this.value = undefined;
      loaded = this.#reloads;
      this.error = undefined;
      const controller = new AbortController();
      void this.#run(load, controller.signal, pacing);
      return () => controller.abort();
    });
  }

  reload = () => void this.#reloads++;

  async #run(load: (signal: AbortSignal) => Promise<T>, signal: AbortSignal, { every, pausePerLoad = 0 }: Options) {
    while (!signal.aborted) {
      try {
        this.loading = true;
        const start = performance.now();
        const value = await load(signal).finally(() => signal.aborted || (this.loading = false));
        if (signal.aborted) return;
        [this.value, this.error] = [value, undefined];
        if (!every) return;
        await pause(Math.max(every * 1000, pausePerLoad * (performance.now() - start)));
      } catch (error) {
        if (signal.aborted) return;
        this.error = error;
        if (!isTransient(error)) return void (this.value = undefined);
        await pause(retryMillis);
      }
    }
  }
}

/** A change that the user starts. It is never repeated automatically. */
export class Action {
  busy = $state(false);
  error = $state.raw<unknown>();

  async run(act: () => Promise<unknown>) {
    if (this.busy) return;
    [this.busy, this.error] = [true, undefined];
    await act().catch((error) => (this.error = error));
    this.busy = false;
  }
}
