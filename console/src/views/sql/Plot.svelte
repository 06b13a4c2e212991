<!-- @component Draws numeric columns against the first: lines over times or numbers, and bars for categories. -->
<script lang="ts">
  import Bar from '../../components/Bar.svelte';
  import Chart from '../../components/Chart.svelte';
  import Table from '../../components/Table.svelte';
  import { type Cell, type Column, rfc3339 } from './result';

  const { columns, cells, numeric }: { columns: Column[]; cells: Cell[][]; numeric: boolean[] } = $props();
  const maxBars = 50;
  const compact = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 4 });

  const number = ({ kind, text }: Cell) => (kind === 'number' ? Number(text) : null);
  const position = ([first]: Cell[]) =>
    numeric[0] ? Number(first.text) : Date.parse(rfc3339(first.text) ?? '') / 1000;

  const measures = $derived(numeric.flatMap((is, i) => (is && i > 0 ? [i] : [])).slice(0, 6));
  const points = $derived(
    cells
      .filter((row) => row[0].kind !== 'null')
      .map((row) => ({ x: position(row), row }))
      .sort((a, b) => a.x - b.x),
  );
  const bars = $derived(cells.slice(0, maxBars));
  const scales = $derived(
    measures.map((i) => {
      const values = bars.map((row) => number(row[i]) ?? 0);
      return { largest: Math.max(...values.map(Math.abs)), signed: values.some((value) => value < 0) };
    }),
  );
</script>

{#if !measures.length}
  <p class="empty">A chart needs a label, time or number in the first column, and numbers in another.</p>
{:else if points.every(({ x }) => Number.isFinite(x)) && points.some(({ x }) => x !== points[0].x)}
  <Chart
    label="The numeric columns by {columns[0].name}"
    axis={numeric[0] ? 'number' : 'utc'}
    x={points.map(({ x }) => x)}
    series={measures.map((i) => ({ label: columns[i].name ?? '', values: points.map(({ row }) => number(row[i])) }))}
    format={compact.format}
    exact={(column, index) => points[index].row[[0, ...measures][column]].text}
    height={300}
  />
{:else}
  <Table rows={bars}>
    {#snippet head()}<th>{columns[0].name}</th>{#each measures as i (i)}<th colspan="2">
          {columns[i].name}
        </th>{/each}{/snippet}
    {#snippet row(values)}
      <tr>
        <td class="clip">{values[0].text}</td>
        {#each measures as i, m (i)}
          <td style:width="{80 / measures.length}%">
            <Bar share={(number(values[i]) ?? 0) / scales[m].largest} signed={scales[m].signed} tone="series-{m}" />
          </td>
          <td class="number">{values[i].text}</td>
        {/each}
      </tr>
    {/snippet}
  </Table>
  {#if cells.length > maxBars}<p class="pad rule muted">Only the first {maxBars} rows are drawn.</p>{/if}
{/if}
