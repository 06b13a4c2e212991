<script lang="ts">
  import Table from '../../components/Table.svelte';
  import { inMinorUnits, sentence } from '../../lib/format';
  import { amount, type Report } from './backtest';

  const { report }: { report: Report } = $props();
  const columns = ['caught', 'missed', 'refused', 'reviewed', 'unlabelled'] as const;
  const names = $derived({
    actual: 'At the time',
    active: `Version ${report.activeVersion}`,
    tested: 'This file',
    shadow: 'With shadow rules',
  });
</script>

{#if report.amountField}
  <div class="rule">
    <Table stacked rows={report.estimatedMoney ?? report.money ?? []} empty="No event has an amount.">
      {#snippet head()}
        <th>Money</th>
        {#each columns as column (column)}<th class="number">{sentence(column)}</th>{/each}
      {/snippet}
      {#snippet row(money, i)}
        <tr>
          <td>{names[money.decisions]}</td>
          {#each columns as column (column)}
            {const estimated = $derived((money[column] ?? 0) > (report.money?.[i][column] ?? 0))}
            <td class="number" data-label={sentence(column)}>
              {estimated ? '~' : ''}{amount(report, money[column], money.currency)}
            </td>
          {/each}
        </tr>
      {/snippet}
    </Table>
  </div>
  <p class="pad rule muted">
    Money is the field {report.amountField}{inMinorUnits(report.amountField) ? ' in major units' : ''},
    {report.currencyField ? `summed for each value of ${report.currencyField}` : 'taken as one currency'}. Caught and
    missed events are labelled true; refused and reviewed ones are false. Unlabelled ones were stopped or reviewed.
  </p>
{:else}
  <p class="pad rule muted">To see money, name its field in <code>decide.{report.event}.amount</code>.</p>
{/if}
