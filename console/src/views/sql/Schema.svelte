<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { words } from '../../lib/format';
  import type { Resource } from '../../lib/resource.svelte';
  import { identifier, type Table } from './tables';

  interface Props {
    tables: Resource<Table[]>;
    insert: (text: string) => void;
    run: (sql: string) => void;
  }
  const { tables, insert, run }: Props = $props();
  let filter = $state('');
  let showAll = $state(false);
  let open = $state('');
  const matching = $derived(tables.value?.filter((t) => t.name.toLowerCase().includes(filter.toLowerCase())) ?? []);
  const hidden = $derived(matching.filter((table) => table.hidden).length);
  const shown = $derived(matching.filter((table) => showAll || !table.hidden));
  const groups = $derived([...new Set(shown.map((table) => table.group))]);
</script>

<Panel title="Tables">
  <Load from={tables}>
    <div class="pad stack tight">
      <input type="search" aria-label="Filter tables" placeholder="Filter" bind:value={filter} />
      <label><input type="checkbox" bind:checked={showAll} /> Internal and unused tables ({hidden})</label>
    </div>
    <div class="scroll list">
      {#each groups as group (group)}
        <h3 class="clip">{group}</h3>
        {#each shown.filter((table) => table.group === group) as { name, description, columns = [] } (name)}
          <button
            class="item mono"
            aria-expanded={open === name}
            title={name}
            onclick={() => (open = open === name ? '' : name)}
          >
            <span class="clip">{name}</span>
          </button>
          {#if open === name}
            <div class="columns">
              <p class="muted wrap">{description}</p>
              <button class="small" onclick={() => run(`SELECT * FROM ${identifier(name)} LIMIT 100`)}>Preview</button>
              {#each columns as column (column.name)}
                <button
                  class="item mono"
                  title="Insert into the statement"
                  onclick={() => insert(identifier(column.name))}
                >
                  <span class="clip">{column.name}</span>
                  <span class="muted">{words(column.type ?? 'any', 'COLUMN_TYPE_')}</span>
                </button>
              {/each}
            </div>
          {/if}
        {/each}
      {/each}
      {#if !shown.length}<p class="empty">
          {hidden
            ? 'Only internal or unused tables match.'
            : filter
              ? 'No table matches.'
              : 'Your roles allow no table.'}
        </p>{/if}
    </div>
  </Load>
</Panel>

<style>
  input[type='search'] {
    width: 100%;
  }
  .list {
    max-height: max(240px, 100vh - 216px);
    padding: 0 8px 10px;
  }
  h3 {
    padding: 10px 6px 2px;
  }
  h3:first-child {
    padding-top: 0;
  }
  .item {
    display: flex;
    justify-content: space-between;
    gap: 8px;
    width: 100%;
    min-height: 24px;
    padding: 3px 6px;
    border: 0;
    outline-offset: -2px;
  }
  .item[aria-expanded='true'] {
    background: var(--selected);
  }
  .columns {
    margin: 4px 0 8px 8px;
    padding-left: 4px;
    border-left: 1px solid var(--line);
  }
  .columns > :not(.item) {
    margin: 0 6px 6px;
  }
  @media (width < 1000px) {
    .list {
      max-height: 180px;
    }
  }
</style>
