<!-- @component What stopping every event from a model's probability on would do. -->
<script lang="ts">
  import Table from '../../components/Table.svelte';
  import { counted, type Report, sums, type Threshold } from './backtest';
  import Share from './Share.svelte';

  const { report, model, rows }: { report: Report; model: string; rows: Threshold[] } = $props();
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
          <td class="number">{mark}<Share {n} of={counted(report.tested, part).n} /></td>
          {#if report.amountField}<td class="number">{sums(report, events, part)}</td>{/if}
        {/each}
      </tr>
    {/snippet}
  </Table>
</details>
