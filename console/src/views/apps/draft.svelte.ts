import { SvelteMap, SvelteSet } from 'svelte/reactivity';
import { session } from '../../lib/session.svelte';

export interface Edit {
  text: string;
  /** The file that the text was made from. */
  base: string;
}

const prefix = 'granary.draft ';

/** The texts of a file and its scripts that have not been applied. A new tab starts from the latest ones. */
export class Draft {
  /** By the path of each script. That of the file is empty. */
  edits = new SvelteMap<string, Edit>();
  /** The paths whose last change the browser refused to store. */
  unstored = new SvelteSet<string>();
  #name: string;

  constructor(name: string) {
    this.#name = name;
    for (const storage of [localStorage, sessionStorage]) {
      for (const key of Object.keys(storage).filter((key) => key.startsWith(prefix))) {
        const path = JSON.parse(key.slice(prefix.length))[1].slice(name.length + 1);
        if (key === this.#key(path)) this.edits.set(path, JSON.parse(storage.getItem(key)!));
      }
    }
  }

  #key = (path: string) => prefix + JSON.stringify([session.principal, path ? `${this.#name} ${path}` : this.#name]);

  set(path: string, edit: Edit) {
    if (edit.text === edit.base) return this.remove(path);
    this.edits.set(path, edit);
    try {
      for (const storage of [sessionStorage, localStorage]) storage.setItem(this.#key(path), JSON.stringify(edit));
      this.unstored.delete(path);
    } catch {
      this.unstored.add(path);
    }
  }

  /** It leaves a text that another tab has stored since. */
  remove(path: string) {
    const key = this.#key(path);
    const own = [sessionStorage.getItem(key), JSON.stringify(this.edits.get(path))];
    if (own.includes(localStorage.getItem(key))) localStorage.removeItem(key);
    sessionStorage.removeItem(key);
    this.edits.delete(path);
    this.unstored.delete(path);
  }

  discard() {
    for (const path of [...this.edits.keys()]) this.remove(path);
  }
}
