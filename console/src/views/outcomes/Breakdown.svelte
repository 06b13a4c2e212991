<!-- @component Decisions, fraud and money for each value of a column. -->
<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { integer, shorten } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { link, param } from '../../lib/router';
  import { groupRate, numberOf, pacing, rateText, rateTitle, readGroups, sumText } from './groups';
  import { maxGroups, type Measure, type Statements } from './statements';

  const { event, statements, currencies }: { event: string; statements: Statements; currencies: string[] } = $props();
  const { amount, label, columns } = $derived(statements);

  /** Returns a URL parameter of this panel, if it is one of the options. */
  const chosen = (name: string, options: string[]) => options.find((option) => option === param(`${event}.${name}`));

  // A URL drops an empty parameter. No currency has this name, because they are in capitals.
  const unstated = 'Not stated';
  const currencyNames = $derived(currencies.map((code) => code || unstated));
  const currencyName = $derived(chosen('currency', currencyNames) ?? currencyNames[0] ?? unstated);
  const currency = $derived(currencyName === unstated ? '' : currencyName);

  const titles: Partial<Record<string, string>> = $derived({
    all_count: 'Decisions',
    ...(label && { fraud_count: `Passed ${label.name} so far` }),
    ...(amount && { passed_amount: 'Passed amount' }),
    ...(amount && label && { fraud_amount: `Passed ${label.name} amount` }),
  });
  const sums = $derived((['passed_amount', 'fraud_amount'] as const).filter((measure) => titles[measure]));
  const order = $derived((chosen('order', Object.keys(titles)) ?? 'all_count') as Measure);
  const column = $derived(chosen('by', columns) ?? 'outcome');
  const sql = $derived(statements.breakdown(column, currency, order));
  const breakdown = new Resource((signal) => readGroups(`${sql} LIMIT ${maxGroups + 1}`, signal, maxGroups), pacing);
</script>

<Panel title="Breakdown of {event}">
  {#snippet tools()}
    <Choice label="Group by" name="{event}.by" value={column} options={columns} />
    <Choice label="Sort by" name="{event}.order" value={order} options={Object.keys(titles)} text={(m) => titles[m]!} />
    {#if currencies.length > 1}
      <Choice label="Currency" name="{event}.currency" value={currencyName} options={currencyNames} />
    {/if}
    <a href={link('sql', { q: sql })}>Open in SQL</a>
  {/snippet}
  <Load from={breakdown}>
    {#snippet children({ groups, truncated })}
      <Table stacked rows={groups} empty="No decision of this period is stored.">
        {#snippet head()}
          <th>{column}</th><th class="number">Decisions</th><th class="number">Stopped</th><th class="number">
            Passed
          </th>
          {#if label}<th class="number">{titles.fraud_count}</th><th class="number">{rateTitle(statements)}</th>{/if}
          {#each sums as measure (measure)}<th class="number">{titles[measure]}</th>{/each}
        {/snippet}
        {#snippet row(group)}
          {const isNull = $derived(group.key.kind === 'null')}
          {const value = $derived(isNull ? 'No value' : shorten(group.key.text, 2000))}
          <tr>
            <td class={['clip', { muted: isNull }]} title={value}><bdi>{value}</bdi></td>
            <td class="number" data-label="Decisions">{integer(group.all_count?.integer)}</td>
            <td class="number" data-label="Stopped">
              {integer(group.stopped_count?.integer)}
              <span class="muted">({rateText(numberOf(group.stopped_count), numberOf(group.all_count))})</span>
            </td>
            <td class="number" data-label="Passed">{integer(group.passed_count?.integer)}</td>
            {#if label}
              <td class="number" data-label={titles.fraud_count}>{integer(group.fraud_count?.integer)}</td>
              <td class="number" data-label={rateTitle(statements)}>
                {groupRate(group, 'count')}
                {#if numberOf(group.mature_count)}<span class="muted">
                    of {integer(group.mature_count?.integer)}
                  </span>{/if}
              </td>
            {/if}
            {#each sums as measure (measure)}
              <td class="number" data-label={titles[measure]}>{sumText(statements, group[measure], currency)}</td>
            {/each}
          </tr>
        {/snippet}
      </Table>
      {#if truncated || currencies.length > 1}
        <p class="pad rule muted">
          {#if truncated}Only the first {maxGroups} values are shown.{/if}
          {#if currencies.length > 1}Counts and rates cover all currencies, and amounts only the chosen one.{/if}
        </p>
      {/if}
    {/snippet}
  </Load>
</Panel>
