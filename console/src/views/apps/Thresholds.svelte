<!-- @component What stopping every event from a model's probability on would do. -->
<script lang="ts">
  import Table from '../../components/Table.svelte';
  import { count } from '../../lib/format';
  import { counted, type Report, sums, type Threshold } from './backtest';
  import Share from './Share.svelte';

  const { report, model, rows }: { report: Report; model: string; rows: Threshold[] } = $props();
  /** The first threshold is 0. */
  const scored = $derived(rows[0].events);
  const unscored = $derived(Number(report.tested?.events) - Number(scored?.events ?? 0));
  const parts = $derived(
    report.label
      ? ([
          ['positive', 'Caught'],
          ['negative', 'Refused'],
          ['unlabelled', 'Unlabelled'],
        ] as const)
      : ([['unlabelled', 'Stopped']] as const),
  );
</script>

<details class="rule" open>
  <summary class="pad">Thresholds of {model}, without lists or rules</summary>
  <Table {rows}>
    {#snippet head()}
      <th>Stop from</th>
      {#each parts as [part, title] (part)}
        <th class="number">{title}</th>
        {#if report.amountField}<th class="number">Money {title.toLowerCase()}</th>{/if}
      {/each}
    {/snippet}
    {#snippet row({ probability = 0, outcomes = [], events })}
      <tr>
        <td>
          {probability}
          {#each outcomes as outcome, i (i)}<span class="badge muted">{outcome}</span>{/each}
        </td>
        {#each parts as [part] (part)}
          {const { n, mark } = $derived(counted(events, part))}
          <td class="number">{mark}<Share {n} of={counted(scored, part).n} /></td>
          {#if report.amountField}<td class="number">{sums(report, events, part)}</td>{/if}
        {/each}
      </tr>
    {/snippet}
  </Table>
  {#if unscored}
    <p class="pad rule muted">
      The table leaves out {count(unscored, 'event')} without a score, such as those before the first training.
    </p>
  {/if}
</details>
