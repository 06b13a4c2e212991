<script lang="ts">
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { count, latency, shorten } from '../../lib/format';
  import { localPage } from '../../lib/page';
  import { amend, param } from '../../lib/router';
  import Plot from './Plot.svelte';
  import { cell, firstEscaped, type QueryResponse, toCSV, toJSONLines } from './result';

  const { response }: { response: QueryResponse } = $props();
  const { columns = [], rows = [], stats = {} } = $derived(response);
  const cells = $derived(rows.map(({ values }) => values.map((value, i) => cell(columns[i], value))));
  const numeric = $derived(columns.map((_, i) => cells.find((row) => row[i].kind !== 'null')?.[i].kind === 'number'));
  const page = $derived(localPage(cells));
  const escaped = $derived(firstEscaped(cells));
  const asChart = $derived(param('as') === 'chart');

  function download(name: string, text: string) {
    const href = URL.createObjectURL(new Blob([text]));
    Object.assign(document.createElement('a'), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  }
</script>

<Panel title="Result">
  {#snippet tools()}
    <span class="muted" role="status">
      {count(rows.length, 'row')}, {count(stats.rowsScanned ?? 0, 'row')} scanned in {latency(
        parseFloat(stats.elapsed ?? '0'),
      )}
    </span>
    <button class="small" onclick={() => download('result.csv', toCSV(response))}>Download CSV</button>
    <button class="small" onclick={() => download('result.jsonl', toJSONLines(response))}>Download JSON</button>
  {/snippet}
  {#if response.warnings}
    <ul class="pad stack tight" aria-label="Warnings">
      {#each response.warnings as warning, i (i)}<li class="notice warn">Warning: {warning}</li>{/each}
    </ul>
  {/if}
  {#if response.truncated}
    <div class="pad">
      <p class="notice warn">
        The result has more rows than are shown or downloaded here. Raise the row limit, or use <code>
          granary export
        </code> beyond 100,000 rows or 3 MiB.
      </p>
    </div>
  {/if}
  {#if escaped}
    <p class="pad muted wrap">
      The CSV puts a quote (<code>'</code>) before text such as <code><bdi>{shorten(escaped, 40)}</bdi></code>, which a
      spreadsheet would read as a number or formula. The JSON has it unchanged.
    </p>
  {/if}
  <nav class="tabs" aria-label="Result">
    <a href={amend({ as: '' })} aria-current={!asChart}>Table</a>
    <a href={amend({ as: 'chart' })} aria-current={asChart}>Chart</a>
    {#if !asChart}<span class="row"><Pager next={page.next} /></span>{/if}
  </nav>
  {#if asChart && cells.length}
    <Plot {columns} {cells} {numeric} />
  {:else}
    <div class="rows">
      <Table rows={page.rows} empty="The statement returned no rows.">
        {#snippet head()}{#each columns as column, i (i)}<th class={{ number: numeric[i] }}>
              {column.name}
            </th>{/each}{/snippet}
        {#snippet row(values)}
          <tr class="mono">
            {#each values as { kind, text }, i (i)}
              <td class={['clip', { number: numeric[i], muted: kind === 'null' }]} title={shorten(text, 2000)}>
                {shorten(text, 2000)}
              </td>
            {/each}
          </tr>
        {/snippet}
      </Table>
    </div>
  {/if}
</Panel>

<style>
  .rows {
    --table-height: max(320px, 100vh - 420px);
  }
  .tabs {
    padding: 0 14px;
  }
  .tabs .row {
    gap: 8px;
    margin-left: auto;
  }
  td {
    padding-block: 4px;
  }
  td.clip {
    max-width: min(340px, 40vw);
  }
</style>
