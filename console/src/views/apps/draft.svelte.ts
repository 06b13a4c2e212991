import { session } from '../../lib/session.svelte';

interface Edit {
  text: string;
  /** The file that the text was made from. */
  base: string;
}

/** Text that has not been applied. Each tab keeps its own, and a new tab starts from the latest one. */
export class Draft {
  edit = $state.raw<Edit>();
  /** False if the browser refused to store the last change. */
  stored = $state(true);
  #key: string;

  constructor(name: string) {
    this.#key = `granary.draft ${JSON.stringify([session.principal, name])}`;
    this.edit = JSON.parse(sessionStorage.getItem(this.#key) ?? localStorage.getItem(this.#key) ?? 'null') ?? undefined;
  }

  set(text: string, base: string) {
    if (text === base) return this.discard();
    this.edit = { text, base };
    try {
      for (const storage of [sessionStorage, localStorage]) storage.setItem(this.#key, JSON.stringify(this.edit));
      this.stored = true;
    } catch {
      this.stored = false;
    }
  }

  discard() {
    if (localStorage.getItem(this.#key) === sessionStorage.getItem(this.#key)) localStorage.removeItem(this.#key);
    sessionStorage.removeItem(this.#key);
    [this.edit, this.stored] = [undefined, true];
  }
}
