<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import type { Resource } from '../../lib/resource.svelte';
  import { amend } from '../../lib/router';
  import { starters } from './starters';
  import type { Table } from './tables';

  const { tables }: { tables: Resource<Table[]> } = $props();
</script>

<Panel title="Starter queries">
  <Load from={tables}>
    {#snippet children(all)}
      <ul>
        {#each starters(all) as { title, table, sql, chart } (sql)}
          <li>
            <a class="row" href={amend({ q: sql, as: chart ? 'chart' : '', page: '' })}>
              {title} <span class="clip mono muted">{table}</span>
            </a>
          </li>
        {:else}
          <li class="empty">Write a statement, or preview a table.</li>
        {/each}
      </ul>
    {/snippet}
  </Load>
</Panel>

<style>
  li + li {
    border-top: 1px solid var(--line);
  }
  a {
    justify-content: space-between;
    gap: 0 12px;
    padding: 7px 14px;
    outline-offset: -2px;
  }
  a:hover {
    background: var(--subtle);
    text-decoration: none;
  }
</style>
