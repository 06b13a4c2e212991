<script lang="ts">
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { count, decimal, integer } from '../../lib/format';
  import type { Report, Tally } from './backtest';
  import Share from './Share.svelte';

  const { report }: { report: Report } = $props();
  const { label, tested, outcomes = [], rules = [], changes = [], models = [], warnings = [] } = $derived(report);
  const hasShadow = $derived(outcomes.some((o) => o.shadow));
  const sources: Record<string, string> = { file: 'imported', journal: 'as journaled', trained: 'trained again' };
</script>

{#snippet tally(t?: Tally)}
  <td class="number">
    <Share n={t?.events} of={tested?.events} />
    {#if label}<p class="muted labels">{integer(t?.positive)}&nbsp;true, {integer(t?.negative)}&nbsp;false</p>{/if}
  </td>
{/snippet}

<div class="pad stack tight">
  <p>
    Tested {count(tested?.events ?? 0, `${report.event} event`)}{#if report.firstTime}
      &nbsp;from <Time at={report.firstTime} /> to <Time at={report.lastTime} />{/if}.
    {#if label}
      The label {label} is true for {integer(tested?.positive)}, false for {integer(tested?.negative)} and unknown for
      {integer(tested?.unlabelled)}.
    {/if}
  </p>
  {#each models as model (model.name)}
    <p class="muted">
      Model {model.name} ({sources[model.source]}) scored {count(model.scored ?? 0, 'event')}{model.averagePrecision ===
      undefined
        ? ''
        : `, with an average precision of ${decimal(model.averagePrecision)}`}.
    </p>
  {/each}
  {#each warnings as warning, i (i)}<p class="notice warn">{warning}</p>{/each}
</div>
{#if tested?.events}
  <div class="rule">
    <Table rows={changes} empty="No decision changes.">
      {#snippet head()}<th>Changed decisions</th><th class="number">Events</th><th>Examples</th>{/snippet}
      {#snippet row(change)}
        <tr>
          <td class="wrap">{change.actualOutcome ?? 'undecided'} → {change.outcome}</td>
          {@render tally(change.events)}
          <td class="wrap mono muted">{change.examples?.join(', ')}</td>
        </tr>
      {/snippet}
    </Table>
  </div>
  <div class="split rule">
    <Table rows={outcomes}>
      {#snippet head()}
        <th>Outcome</th><th class="number">At the time</th><th class="number">This file</th>
        {#if hasShadow}<th class="number">With shadow rules</th>{/if}
      {/snippet}
      {#snippet row(outcome)}
        <tr>
          <td class="clip" title={outcome.name}>{outcome.name}</td>
          {@render tally(outcome.actual)}
          {@render tally(outcome.tested)}
          {#if hasShadow}{@render tally(outcome.shadow)}{/if}
        </tr>
      {/snippet}
    </Table>
    <Table rows={rules} empty="The file has no rules.">
      {#snippet head()}<th>Rule</th><th class="number">At the time</th><th class="number">This file</th>{/snippet}
      {#snippet row(rule)}
        <tr>
          <td class="wrap">
            {rule.name}
            {#if rule.shadow}<span class="badge muted">shadow</span>{/if}
            {#if rule.failed}<p class="muted">failed on {integer(rule.failed)}</p>{/if}
          </td>
          {@render tally(rule.actual)}
          {@render tally(rule.tested)}
        </tr>
      {/snippet}
    </Table>
  </div>
{/if}

<style>
  @media (width < 600px) {
    .labels {
      white-space: normal;
    }
  }
</style>
