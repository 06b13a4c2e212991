<!-- @component A JSON tree that renders only what is unfolded, so that a large state stays usable. -->
<script lang="ts">
  import { count, integer, literal, shorten } from '../lib/format';
  import type { Json } from '../lib/messages';
  import Self from './Json.svelte';

  interface Props {
    value: Json;
    name?: string;
    depth?: number;
    /** Shows each string as it is, without quotes. */
    verbatim?: boolean;
  }
  const { value, name, depth = 0, verbatim }: Props = $props();
  const entries = $derived(value !== null && typeof value === 'object' ? Object.entries(value) : []);
  const isList = $derived(Array.isArray(value));
  let toggled = $state<boolean>();
  let shown = $state(100);
  let whole = $state(false);
  const open = $derived(
    toggled ?? (depth === 1 && !isList && entries.length <= 12 && JSON.stringify(value).length < 200),
  );
</script>

{#snippet members()}
  {#each entries.slice(0, shown) as [key, member] (key)}<Self
      value={member}
      name={key}
      depth={depth + 1}
      {verbatim}
    />{/each}
  {#if entries.length > shown}
    <button class="small" onclick={() => (shown += 500)}>Show more of {integer(entries.length)}</button>
  {/if}
{/snippet}

{#if !entries.length}
  {const text = $derived(verbatim && typeof value === 'string' ? value : literal(value))}
  <div class="leaf mono">
    {#if name !== undefined}<bdi class="muted">{name}:</bdi>{/if}
    <bdi>{whole ? text : shorten(text, 160)}</bdi>
    {#if !whole && text.length > 160}<button class="small" onclick={() => (whole = true)}>Show all</button>{/if}
  </div>
{:else if depth === 0}
  <div>{@render members()}</div>
{:else}
  <div class="mono">
    <button class="fold clip" aria-expanded={open} onclick={() => (toggled = !open)}>
      <bdi>{name}:</bdi>
      {count(entries.length, isList ? 'item' : 'field')}
    </button>
    {#if open}<div class="nested">{@render members()}</div>{/if}
  </div>
{/if}

<style>
  .leaf {
    line-height: 20px;
    white-space: normal;
    overflow-wrap: anywhere;
  }
  .leaf bdi {
    white-space: pre-wrap;
  }
  .fold {
    display: block;
    min-height: 20px;
    padding: 0;
    border: 0;
    border-radius: 2px;
    background: none;
    color: var(--accent);
  }
  .fold bdi {
    color: var(--muted);
  }
  .fold::after {
    content: ' ▸' / '';
  }
  .fold[aria-expanded='true']::after {
    content: ' ▾' / '';
  }
  .nested {
    margin-left: 3px;
    padding-left: 12px;
    border-left: 1px solid var(--line);
  }
</style>
