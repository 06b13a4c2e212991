<!-- @component Shows the result of `readable`. Lists of rows are tables, and what is folded is not rendered. -->
<script lang="ts">
  import Json from '../../components/Json.svelte';
  import Table from '../../components/Table.svelte';
  import { count, integer, shorten } from '../../lib/format';
  import type { Json as Value, JsonObject } from '../../lib/messages';
  import Self from './Plain.svelte';

  const { value }: { value: JsonObject } = $props();
  const pageSize = 100;
  const isScalar = (v: Value) => v === null || typeof v !== 'object';
  const isShort = (v: Value) => isScalar(v) || (Array.isArray(v) && v.length <= 8 && v.every(isScalar));
  const isRow = (v: Value) => !isScalar(v) && !Array.isArray(v) && Object.values(v as JsonObject).every(isShort);
  const text = (v?: Value) => shorten([v ?? '–'].flat().join(', '), 1000);

  const entries = $derived(Object.entries(value));
  let opened = $state.raw<string[]>([]);
  let shown = $state(pageSize);
</script>

<div class="stack tight">
  {#if entries.some(([, v]) => isShort(v))}
    <dl class="facts">
      {#each entries.filter(([, v]) => isShort(v)).slice(0, shown) as [name, v] (name)}
        <dt><bdi>{name}</bdi></dt>
        <dd><bdi>{text(v)}</bdi></dd>
      {/each}
    </dl>
  {/if}
  {#each entries.filter(([, v]) => !isShort(v)).slice(0, shown) as [name, v] (name)}
    <details ontoggle={() => (opened = [...opened, name])}>
      <summary>
        <bdi>{name}</bdi>
        <span class="muted">{count(Object.keys(v!).length, Array.isArray(v) ? 'item' : 'field')}</span>
      </summary>
      {#if !opened.includes(name)}
        <!-- not rendered yet -->
      {:else if !Array.isArray(v)}
        <div class="nested"><Self value={v as JsonObject} /></div>
      {:else if v.every(isRow)}
        {const rows = $derived(v.slice(0, shown) as JsonObject[])}
        {const columns = $derived([...new Set(rows.flatMap(Object.keys))])}
        <Table {rows}>
          {#snippet head()}{#each columns as column (column)}<th>{column}</th>{/each}{/snippet}
          {#snippet row(r)}
            <tr>
              {#each columns as column (column)}<td class="clip" title={text(r[column])}>{text(r[column])}</td>{/each}
            </tr>
          {/snippet}
        </Table>
        {#if v.length > shown}
          <button class="small" onclick={() => (shown += 5 * pageSize)}>Show more of {integer(v.length)}</button>
        {/if}
      {:else}
        <div class="nested"><Json value={v} /></div>
      {/if}
    </details>
  {/each}
  {#if entries.length > shown}
    <button class="small" onclick={() => (shown += 5 * pageSize)}>Show more of {integer(entries.length)}</button>
  {/if}
</div>

<style>
  dl {
    grid-template-columns: fit-content(50%) minmax(0, 1fr);
  }
  .nested {
    margin: 4px 0 0 3px;
    padding-left: 12px;
    border-left: 1px solid var(--line);
  }
</style>
