<!-- @component A model's quality, drift and training. -->
<script lang="ts">
  import Bar from '../../components/Bar.svelte';
  import Chart from '../../components/Chart.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { decimal, integer, percent } from '../../lib/format';
  import type { Drift, ModelStats } from './stats';
  import Trainings from './Trainings.svelte';

  interface Props {
    app: string;
    model: ModelStats;
    ranks: boolean;
    onchanged: () => void;
  }
  const { app, model, ranks, onchanged }: Props = $props();
  const { overall, recent, trainer, history, periods = [], inputs = [] } = $derived(model);
  const measured = $derived(periods.filter((p) => p.auc !== undefined));
  const total = (of: 'decisions' | 'positives') => periods.reduce((sum, p) => sum + Number(p[of] ?? 0), 0);
  const trainTime = $derived(
    history ? history.trainings?.find((t) => t.number === history.live)?.trainTime : trainer?.trainTime,
  );
  const optional = (n?: number) => (n === undefined ? '–' : decimal(n));
  const tones: Record<string, string> = { moderate: 'warn', major: 'bad' };
</script>

{#snippet drift(d?: Drift)}
  {#if d}<span class={['badge', tones[d.level] ?? 'good']}>{d.level}</span> {(d.psi ?? 0).toFixed(2)}{:else}–{/if}
{/snippet}

{#snippet figure(all?: number, latest?: number)}
  {optional(all)}
  {#if latest !== undefined}<small>recently {decimal(latest)}</small>{/if}
{/snippet}

<Panel title="Model {model.model} on {model.event}">
  {#snippet tools()}
    {#if model.shadow}<span class="badge muted">shadow</span>{/if}
    {#if history && !history.live}
      <span class="badge bad">off</span>
    {:else if history?.pin}
      <span class="badge muted">pinned</span>
    {:else if history?.holdReason}
      <span class="badge warn">held</span>
    {/if}
    <span class="muted">
      {model.imported ? 'Imported' : 'Learnt'}{model.label ? `, measured by ${model.label}` : ''}
      {#if history?.live}· training {history.live} is live{/if}
      {#if trainTime}· trained <Time at={trainTime} />{/if}
    </span>
  {/snippet}
  {#if trainer && !trainer.trainings}
    <p class="pad muted">
      Not trained yet. It has {integer(trainer.positives)} of {integer(trainer.minPositives)} true and
      {integer(trainer.negatives)} of {integer(trainer.minNegatives)} false examples;
      {integer(trainer.waiting)} more wait for a label.
    </p>
  {:else if ranks}
    <p class="pad muted">To measure this model, compare a variant that uses it with one that does not.</p>
  {:else if !overall}
    <p class="pad muted">No decision has a score yet.</p>
  {/if}
  {#if overall}
    <dl class="stats pad">
      <div>
        <dt>Average precision</dt>
        <dd>{@render figure(overall.averagePrecision, recent?.averagePrecision)}</dd>
      </div>
      <div>
        <dt>AUC</dt>
        <dd>{@render figure(overall.auc, recent?.auc)}</dd>
      </div>
      <div>
        <dt>Scored</dt>
        <dd>
          {integer(total('decisions'))}
          <small>{integer(total('positives'))} true{recent?.immature ? ' so far' : ''}</small>
        </dd>
      </div>
      <div>
        <dt>Drift of scores (PSI)</dt>
        <dd>{@render drift(recent?.drift)}</dd>
      </div>
    </dl>
    {#if overall.immature}
      <p class="pad rule muted">It is too early to measure the model, because every day may still get labels.</p>
    {:else if recent?.immature}
      <p class="pad rule muted">
        Average precision and AUC cover the {integer(overall.decisions)} events up to {overall.lastDay}, of which {integer(
          overall.positives,
        )} are true. The later days may still get labels.
      </p>
    {/if}
    {#if model.label && (overall.leftOut || overall.heldOut)}
      <p class="pad rule muted">
        Left out as stopped or failed, and unlabelled: {integer(overall.leftOut)}.
        {#if overall.passedOnly}These figures cover only the events that passed or got a label.
        {:else}Held out and weighted to stand for the models’ stops: {integer(overall.heldOut)}.{/if}
      </p>
    {/if}
  {/if}
  {#if measured.length > 1}
    <Chart
      label="Quality of {model.model} by {model.by}"
      x={measured.map((p) => Date.parse(p.firstDay) / 1000)}
      series={[
        { label: 'Average precision', values: measured.map((p) => p.averagePrecision ?? null) },
        { label: 'AUC', values: measured.map((p) => p.auc ?? null) },
      ]}
      exact={(column, i) =>
        [measured[i].firstDay, optional(measured[i].averagePrecision), optional(measured[i].auc)][column]}
      format={decimal}
      axis="utc"
      top={1}
    />
  {/if}
  {#if history?.trainings}<Trainings {app} {history} onaccepted={onchanged} />{/if}
  {#if periods.length}
    <details class="rule">
      <summary class="pad">By {model.by}</summary>
      <Table rows={periods.toReversed()}>
        {#snippet head()}
          <th>From (UTC)</th>
          {#each ['Scored', 'True', 'Mean score', 'Observed rate', 'Average precision', 'AUC', 'Drift'] as title (title)}
            <th class="number">{title}</th>
          {/each}
        {/snippet}
        {#snippet row(p)}
          <tr>
            <td>
              {p.firstDay}
              {#if p.immature}<span class="badge muted">immature</span>{/if}
              {#if p.passedOnly}<span class="badge muted">passed only</span>{/if}
            </td>
            <td class="number">{integer(p.decisions)}</td>
            <td class="number">{integer(p.positives)}</td>
            {#each [p.meanScore ?? 0, p.observedRate, p.averagePrecision, p.auc] as value, i (i)}
              <td class="number">{optional(value)}</td>
            {/each}
            <td class="number">{@render drift(p.drift)}</td>
          </tr>
        {/snippet}
      </Table>
    </details>
  {/if}
  {#if trainer?.trainings && inputs.length}
    <details class="rule" open={ranks || inputs.some((i) => i.drift?.level === 'major')}>
      <summary class="pad">Inputs</summary>
      <Table rows={inputs}>
        {#snippet head()}<th>Input</th><th colspan="2">Importance</th><th class="number">Drift</th>{/snippet}
        {#snippet row(input)}
          <tr>
            <td class="wrap">{input.input}</td>
            <td>{percent(input.importance)}</td>
            <td style:width="30%"><Bar share={input.importance ?? 0} /></td>
            <td class="number">{@render drift(input.drift)}</td>
          </tr>
        {/snippet}
      </Table>
    </details>
  {/if}
</Panel>
