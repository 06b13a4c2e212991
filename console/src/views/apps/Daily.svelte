<!-- @component The outcomes of one type of event for each day, through all versions. -->
<script lang="ts">
  import Chart from '../../components/Chart.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import type { App } from '../../lib/apps';
  import { count, decimal, integer, share } from '../../lib/format';
  import { arrange, type Dates } from './daily';
  import Share from './Share.svelte';
  import type { DayStats } from './stats';

  const { app, event, stats, dates }: { app: App; event: string; stats: DayStats[]; dates: Dates } = $props();
  const { outcomes, days, total } = $derived(arrange(stats, dates));
  const x = $derived(days.map((d) => Date.parse(d.date) / 1000));
  // An outcome that dominates would flatten the others.
  const shares = $derived(
    outcomes
      .map(({ name }, i) => ({ label: name, values: days.map((d) => (d.total ? d.counts[i] / d.total : null)) }))
      .slice(outcomes.length > 1 && outcomes[0].count > 0.8 * total ? 1 : 0),
  );
  const week = 7 * 86_400;
  const applied = (date: string) => app.history?.filter((v) => v.applyTime.startsWith(date)).map((v) => v.number) ?? [];
</script>

<Panel title="Daily outcomes of {event}">
  {#snippet tools()}
    <span class="muted">{count(total, 'decision')} by all versions, {dates.from} to {dates.to}</span>
  {/snippet}
  {#if total}{@render figures()}{:else}<p class="empty">No decision of this period was counted.</p>{/if}
</Panel>

{#snippet figures()}
  <dl class="stats pad">
    {#each outcomes as outcome (outcome.name)}
      <div>
        <dt class="clip" title={outcome.name}>{outcome.name}</dt>
        <dd>
          {integer(outcome.count)} <small>{share(outcome.count / total)}</small>
          {#each outcome.labels as { label, positives } (label)}
            <p><small>{integer(positives)} labelled {label}</small></p>
          {/each}
        </dd>
      </div>
    {/each}
  </dl>
  <div class="split rule">
    <Chart
      label="Share of the outcomes of {event} by day"
      {x}
      series={shares}
      exact={(column, i) => (column ? share(shares[column - 1].values[i] ?? 0) : days[i].date)}
      format={share}
      axis="utc"
      span={week}
      height={200}
    />
    <Chart
      label="Decisions on {event} by day"
      {x}
      series={[{ label: 'Decisions', values: days.map((d) => d.total) }]}
      exact={(column, i) => (column ? integer(days[i].total) : days[i].date)}
      format={decimal}
      axis="utc"
      span={week}
      height={200}
    />
  </div>
  <details class="rule">
    <summary class="pad">Each day</summary>
    <Table rows={days.toReversed()}>
      {#snippet head()}
        <th>Day of the event (UTC)</th>
        {#each outcomes as { name } (name)}<th class="number">{name}</th>{/each}
      {/snippet}
      {#snippet row(day)}
        {const versions = $derived(applied(day.date))}
        <tr>
          <td>
            {day.date}
            {#if versions.length}<span class="badge muted">version {Math.max(...versions)} applied</span>{/if}
          </td>
          {#each day.counts as n, i (i)}<td class="number"><Share n={BigInt(n)} of={BigInt(day.total)} /></td>{/each}
        </tr>
      {/snippet}
    </Table>
  </details>
{/snippet}
