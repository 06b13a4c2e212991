<!-- @component The dialog that adds, edits or removes a row of a named list. It sends only the columns that were typed. -->
<script lang="ts">
  import { type Snippet, untrack } from 'svelte';
  import { SvelteMap } from 'svelte/reactivity';
  import Confirm from '../../components/Confirm.svelte';
  import type { ListSpec, Spec } from '../../lib/apps';
  import { fieldsOf } from '../review/cases';
  import { changeRow, removes, type RowChange } from './list-rows';
  import { Conflict } from './lists';
  import PinCheck from './PinCheck.svelte';

  interface Props {
    app: string;
    spec: Spec;
    declared: ListSpec;
    change: RowChange;
    ondone?: () => void;
    onclose: () => void;
    children: Snippet;
  }
  const { app, spec, declared, change, ondone, onclose, children }: Props = $props();
  const { verb, key } = $derived(change);
  const typed = new SvelteMap(untrack(() => change.typed));
  let seen = $derived(change.seen);
  const stored = $derived(new Map(fieldsOf(seen?.json ?? '{}')));
  let pins: PinCheck;

  async function prepare(signal: AbortSignal) {
    if (!removes(change) && !seen) await pins.check([change], signal);
  }

  async function act() {
    try {
      await changeRow(app, declared.name, { verb, key, seen, typed: [...typed] });
    } catch (error) {
      if (!(error instanceof Conflict)) throw error;
      // If the row was removed, the next attempt adds it again with all that the dialog shows.
      if (!error.present) for (const [name, value] of stored) typed.set(name, typed.get(name) ?? value);
      seen = error.present;
      throw error;
    }
    ondone?.();
  }
</script>

<Confirm title="{verb} {key}?" verb={verb === 'Edit' ? 'Save' : verb} {prepare} {act} {onclose}>
  {@render children()}
  {#if verb === 'Add' && seen}<p class="warn">The key already has a row. It gets the values below.</p>{/if}
  {#if declared.columns && !removes(change)}
    <div class="stack tight">
      {#each declared.columns as { name } (name)}
        {const value = $derived(typed.get(name) ?? stored.get(name) ?? '')}
        <label>
          <span class="clip">{name}</span>
          <input
            class="grow"
            autocomplete="off"
            spellcheck="false"
            bind:value={() => value, (v) => typed.set(name, v)}
          />
        </label>
        {#if stored.has(name) && stored.get(name) !== value}
          <p class="muted">replaces <bdi>{stored.get(name)}</bdi></p>
        {/if}
      {/each}
    </div>
  {/if}
  <PinCheck {app} {spec} list={declared.name} bind:this={pins} />
</Confirm>

<style>
  label span {
    width: 100px;
  }
  p.muted {
    margin-left: 108px;
  }
</style>
