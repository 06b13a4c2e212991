<!-- @component The cell of a backtest's count, with its labels and their money. -->
<script lang="ts">
  import { integer } from '../../lib/format';
  import { counted, type Report, sums, type Tally } from './backtest';
  import Share from './Share.svelte';

  const { report, tally }: { report: Report; tally?: Tally } = $props();
</script>

<td class="number">
  <Share n={tally?.events} of={report.tested?.events} />
  {#if report.label}
    {#each [['positive', 'true'], ['negative', 'false']] as const as [part, name] (part)}
      {const { n, mark } = $derived(counted(tally, part))}
      <p class="muted">
        {mark}{integer(n)}&nbsp;{name}{n && tally?.money ? `: ${sums(report, tally, part)}` : ''}
      </p>
    {/each}
  {:else if tally?.money}
    <p class="muted">{sums(report, tally, 'unlabelled')}</p>
  {/if}
</td>

<style>
  p {
    white-space: normal;
  }
</style>
