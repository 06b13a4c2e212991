import { untrack } from 'svelte';
import { SvelteMap, SvelteSet } from 'svelte/reactivity';
import { session } from '../../lib/session.svelte';

export interface Edit {
  text: string;
  /** The file that the text was made from. */
  base: string;
}

const prefix = 'granary.draft ';

/** The texts of a file and its scripts that have not been applied. A person's tabs share them. */
export class Draft {
  /** By the path of each script. That of the file is empty. */
  edits = new SvelteMap<string, Edit>();
  /** The paths whose last change the browser refused to store. */
  unstored = new SvelteSet<string>();
  #name: string;

  constructor(name: string) {
    this.#name = name;
    this.load();
  }

  /** Reads the stored texts, as after another tab has changed them. */
  load() {
    untrack(() => {
      for (const path of [...this.edits.keys()]) if (!this.unstored.has(path)) this.edits.delete(path);
      for (const key of Object.keys(localStorage).filter((key) => key.startsWith(prefix))) {
        const path = JSON.parse(key.slice(prefix.length))[1].slice(this.#name.length + 1);
        if (key === this.#key(path) && !this.edits.has(path))
          this.edits.set(path, JSON.parse(localStorage.getItem(key)!));
      }
    });
  }

  #key = (path: string) => prefix + JSON.stringify([session.principal, path ? `${this.#name} ${path}` : this.#name]);

  set(path: string, edit: Edit) {
    if (edit.text === edit.base) return this.remove(path);
    this.edits.set(path, edit);
    try {
      localStorage.setItem(this.#key(path), JSON.stringify(edit));
      this.unstored.delete(path);
    } catch {
      this.unstored.add(path);
    }
  }

  remove(path: string) {
    localStorage.removeItem(this.#key(path));
    this.edits.delete(path);
    this.unstored.delete(path);
  }

  discard() {
    for (const path of [...this.edits.keys()]) this.remove(path);
  }
}
