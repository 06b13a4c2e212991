<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { call } from '../../lib/api';
  import { sentence, words } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import type { Column } from './result';

  type Table = { name: string; type: string; description?: string; columns?: Column[] };

  const { insert, run }: { insert: (text: string) => void; run: (sql: string) => void } = $props();
  const schema = new Resource((signal) => call<{ tables?: Table[] }>('sql.v1.SQLService/ListTables', {}, signal));
  let filter = $state('');
  let open = $state('');
  const tables = $derived(
    schema.value?.tables?.filter((t) => t.name.toLowerCase().includes(filter.toLowerCase())) ?? [],
  );
  const types = $derived([...new Set(['TABLE_TYPE_STATE', ...tables.map((table) => table.type)])]);

  // Always quoted, because a name may be a keyword.
  const identifier = (name = '') => `"${name.replaceAll('"', '""')}"`;
</script>

<Panel title="Tables">
  <Load from={schema}>
    <div class="pad"><input type="search" aria-label="Filter tables" placeholder="Filter" bind:value={filter} /></div>
    <div class="scroll list">
      {#each types as type (type)}
        {#each tables.filter((table) => table.type === type) as { name, description, columns = [] }, i (name)}
          {#if i === 0}<h3>{sentence(words(type, 'TABLE_TYPE_'))} tables</h3>{/if}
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
      {#if !tables.length}<p class="empty">{filter ? 'No table matches.' : 'Your roles allow no table.'}</p>{/if}
    </div>
  </Load>
</Panel>

<style>
  input {
    width: 100%;
  }
  .list {
    max-height: max(240px, 100vh - 190px);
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
