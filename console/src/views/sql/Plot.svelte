<!-- @component Draws the numeric columns of a result: lines over times or numbers, and bars for categories. -->
<script lang="ts">
  import Bar from '../../components/Bar.svelte';
  import Chart from '../../components/Chart.svelte';
  import Table from '../../components/Table.svelte';
  import { count } from '../../lib/format';
  import { linesOf, numberIn } from './lines';
  import type { Cell, Column } from './result';

  const { columns, cells, numeric }: { columns: Column[]; cells: Cell[][]; numeric: boolean[] } = $props();
  const maxBars = 50;
  const compact = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 4 });

  const chart = $derived(linesOf(columns, cells, numeric));
  const measures = $derived([...numeric.keys()].filter((i) => numeric[i] && i > 0).slice(0, 6));
  const labels = $derived([...numeric.keys()].filter((i) => !numeric[i] || i === 0));
  const bars = $derived(cells.slice(0, maxBars));
  const scales = $derived(
    measures.map((i) => {
      const values = bars.map((row) => numberIn(row[i]) ?? 0);
      return { largest: Math.max(...values.map(Math.abs)), signed: values.some((value) => value < 0) };
    }),
  );
</script>

{#if chart}
  {const { axis, positions, lines, omitted, missing } = $derived(chart)}
  <Chart
    label="The numeric columns by {columns[axis].name}"
    axis={numeric[axis] ? 'number' : 'utc'}
    x={positions.map(({ x }) => x)}
    series={lines.map(({ label, cells }) => ({
      label,
      values: cells.map((cell) => (cell ? numberIn(cell) : missing)),
    }))}
    format={compact.format}
    exact={(line, index) => (line ? lines[line - 1].cells[index]! : positions[index]).text}
    height={300}
  />
  {#if omitted}
    <p class="pad rule muted">Only the largest groups are drawn. That leaves out {count(omitted, 'group')}.</p>
  {/if}
{:else if !measures.length}
  <p class="empty">A chart needs a label, time or number in the first column, and numbers in another.</p>
{:else}
  <Table rows={bars}>
    {#snippet head()}{#each labels as i (i)}<th>{columns[i].name}</th>{/each}{#each measures as i (i)}<th colspan="2">
          {columns[i].name}
        </th>{/each}{/snippet}
    {#snippet row(values)}
      <tr>
        {#each labels as i (i)}<td class="clip">{values[i].text}</td>{/each}
        {#each measures as i, m (i)}
          <td style:width="{80 / measures.length}%">
            <Bar share={(numberIn(values[i]) ?? 0) / scales[m].largest} signed={scales[m].signed} tone="series-{m}" />
          </td>
          <td class="number">{values[i].text}</td>
        {/each}
      </tr>
    {/snippet}
  </Table>
  {#if cells.length > maxBars}<p class="pad rule muted">Only the first {maxBars} rows are drawn.</p>{/if}
{/if}
