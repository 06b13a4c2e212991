<!-- @component Changed decisions of a backtest, with their causes. -->
<script lang="ts">
  import Table from '../../components/Table.svelte';
  import { decisionLink } from '../../lib/apps';
  import { count, sentence } from '../../lib/format';
  import type { Difference, Report } from './backtest';
  import Tally from './Tally.svelte';

  const { report, title, rows }: { report: Report; title: (n: string) => string; rows: Difference[] } = $props();
  const total = $derived(rows.reduce((n, d) => n + BigInt(d.events?.events ?? 0), 0n));
</script>

<h3 class="pad rule">{title(total ? count(total, 'live outcome') : 'no live outcome')}</h3>
{#if rows.length}
  <Table {rows}>
    {#snippet head()}<th>Change and cause</th><th class="number">Events</th><th>Examples</th>{/snippet}
    {#snippet row(change)}
      <tr>
        <td class="wrap">
          {change.fromOutcome ?? 'undecided'} → {change.toOutcome ?? 'undecided'}
          <p class="muted">{sentence(change.cause.reason)}.</p>
        </td>
        <Tally {report} tally={change.events} />
        <td class="wrap mono">
          {#each change.examples ?? [] as id, i (i)}
            <p><a href={decisionLink(report.app, report.event, id)}>{id}</a></p>
          {/each}
        </td>
      </tr>
    {/snippet}
  </Table>
{/if}

<style>
  h3 {
    font-size: inherit;
  }
  a {
    display: inline-block;
    min-width: 24px;
    line-height: 24px;
  }
</style>
