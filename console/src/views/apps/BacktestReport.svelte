<script lang="ts">
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { count, decimal, integer } from '../../lib/format';
  import type { Counted, Report } from './backtest';
  import BacktestMoney from './BacktestMoney.svelte';
  import CostCurve from './CostCurve.svelte';
  import Differences from './Differences.svelte';
  import Tally from './Tally.svelte';
  import Thresholds from './Thresholds.svelte';

  const { report }: { report: Report } = $props();
  const { label, tested, outcomes = [], rules = [], models = [], doubts = [] } = $derived(report);
  const warnings = $derived(report.warnings?.filter((w) => !doubts.includes(w)) ?? []);
  const hasShadow = $derived(outcomes.some((o) => o.shadow));
  const sources: Record<string, string> = { file: 'imported', journal: 'as journaled', trained: 'trained again' };
</script>

{#snippet heads()}
  <th class="number">At the time</th><th class="number">Version {report.activeVersion}</th><th class="number">
    This file
  </th>
{/snippet}
{#snippet cells({ actual, active, tested }: Counted)}
  {#each [actual, active, tested] as tally, i (i)}<Tally {report} {tally} />{/each}
{/snippet}

{#if report.summary}
  <div class="pad stack tight">
    <p class="summary">{report.summary}</p>
    {#if doubts.length}
      <ul aria-label="Doubts">
        {#each doubts as doubt, i (i)}<li>{doubt}.</li>{/each}
      </ul>
    {/if}
  </div>
{/if}
{#each report.curves ?? [] as curve (curve.rule)}<CostCurve {report} {curve} />{/each}
<div class={['pad stack tight', { rule: report.summary }]}>
  <p>
    Tested {count(tested?.events ?? 0, `${report.event} event`)}{#if report.firstTime}
      &nbsp;from <Time at={report.firstTime} /> to <Time at={report.lastTime} />{/if}.
    {#if label}
      The label {label} is true for {integer(tested?.positive)}, false for {integer(tested?.negative)} and unknown for
      {integer(tested?.unlabelled)}.
    {/if}
  </p>
  {#if report.estimate}<p>~ marks an estimate: {report.estimate}.</p>{/if}
  {#each models as model (model.name)}
    <p class="muted">
      Model {model.name} ({sources[model.source]}{model.source === 'journal' && model.trained
        ? `, and trained again for ${integer(model.trained)}`
        : ''}) scored {count(model.scored ?? 0, 'event')}{model.averagePrecision === undefined
        ? ''
        : `, with an average precision of ${decimal(model.averagePrecision)}`}.
    </p>
  {/each}
  {#each warnings as warning, i (i)}<p class="notice warn">{warning}</p>{/each}
</div>
{#if tested?.events}
  <Differences {report} rows={report.editChanges ?? []} title={(n) => `The edit changes ${n}`} />
  {#if report.otherChanges}
    <Differences
      {report}
      rows={report.otherChanges}
      title={(n) => `Even without the edit, version ${report.activeVersion} changes ${n} from those at the time`}
    />
  {/if}
  <BacktestMoney {report} />
  <div class="rule">
    <Table rows={outcomes}>
      {#snippet head()}
        <th>Outcome</th>{@render heads()}
        {#if hasShadow}<th class="number">With shadow rules</th>{/if}
      {/snippet}
      {#snippet row(outcome)}
        <tr>
          <td class="clip" title={outcome.name}>{outcome.name}</td>
          {@render cells(outcome)}
          {#if hasShadow}<Tally {report} tally={outcome.shadow} />{/if}
        </tr>
      {/snippet}
    </Table>
  </div>
  <div class="rule">
    <Table rows={rules} empty="The file has no rules.">
      {#snippet head()}<th>Rule</th>{@render heads()}{/snippet}
      {#snippet row(rule)}
        <tr>
          <td class="wrap">
            {rule.name}
            {#if rule.shadow}<span class="badge muted">shadow</span>{/if}
            {#if rule.failed !== rule.untrained}
              <p class="muted">failed on {integer(Number(rule.failed) - Number(rule.untrained ?? 0))}</p>
            {/if}
            {#if rule.untrained}
              <p class="muted">skipped on {integer(rule.untrained)} before its model was trained</p>
            {/if}
          </td>
          {@render cells(rule)}
        </tr>
      {/snippet}
    </Table>
  </div>
  {#each models as { name, thresholds } (name)}
    {#if thresholds}<Thresholds {report} model={name} rows={thresholds} />{/if}
  {/each}
{/if}

<style>
  .summary {
    font-size: 15px;
    font-weight: 600;
  }
  ul {
    margin: 0;
    padding-left: 18px;
    list-style: disc;
    overflow-wrap: anywhere;
  }
  li::first-letter {
    text-transform: uppercase;
  }
</style>
