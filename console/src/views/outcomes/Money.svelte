<!-- @component The sums of an event's amount, for each currency. -->
<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { count, integer, sentence } from '../../lib/format';
  import type { Resource } from '../../lib/resource.svelte';
  import { link } from '../../lib/router';
  import { groupRate, type Groups, rateTitle, sumText, total } from './groups';
  import { maxGroups, type Measure, type Statements } from './statements';

  const { event, statements, money }: { event: string; statements: Statements; money: Resource<Groups | undefined> } =
    $props();
  const { amount, label } = $derived(statements);
  const sums = $derived.by(() => {
    const titles: [Measure, string | undefined][] = [
      ['all_amount', 'Total'],
      ['stopped_amount', 'Stopped'],
      ['void_amount', label?.unless && sentence(label.unless)],
      ['passed_amount', 'Passed'],
      ['fraud_amount', label && `Passed ${label.name} so far`],
    ];
    return titles.filter(([, title]) => title);
  });
  const rateHeader = $derived(`${rateTitle(statements)} by value`);
</script>

<Panel title="Money of {event}">
  {#snippet tools()}
    <span class="muted">Sums of <code>{amount?.name}</code></span>
    <a href={link('sql', { q: statements.money() })}>Open in SQL</a>
  {/snippet}
  <Load from={money}>
    {#snippet children({ groups, truncated })}
      {const missing = $derived(total(groups, 'all_count') - total(groups, 'with_amount'))}
      <Table stacked rows={groups} empty="No decision of this period is stored.">
        {#snippet head()}
          <th>Currency</th><th class="number">Decisions</th>
          {#each sums as [measure, title] (measure)}<th class="number">{title}</th>{/each}
          {#if label}<th class="number">{rateHeader}</th>{/if}
        {/snippet}
        {#snippet row(group)}
          <tr>
            <td class="clip"><bdi>{group.key.text || 'Not stated'}</bdi></td>
            <td class="number" data-label="Decisions">{integer(group.all_count?.integer)}</td>
            {#each sums as [measure, title] (measure)}
              <td class="number" data-label={title}>{sumText(statements, group[measure], group.key.text)}</td>
            {/each}
            {#if label}<td class="number" data-label={rateHeader}>{groupRate(group, 'amount')}</td>{/if}
          </tr>
        {/snippet}
      </Table>
      {#if missing}<p class="pad rule warn">The sums omit {count(missing, 'decision')} without an amount.</p>{/if}
      {#if truncated}<p class="pad rule muted">Only the {maxGroups} most frequent currencies are shown.</p>{/if}
    {/snippet}
  </Load>
</Panel>
