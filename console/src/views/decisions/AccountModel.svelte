<!-- @component The training, quality and drift of the built-in fraud model. -->
<script lang="ts">
  import Chart from '../../components/Chart.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { query } from '../../lib/api';
  import { count, decimal, fromMicros, integer, percent, words } from '../../lib/format';
  import { history } from '../../lib/journal';
  import type { Int64 } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { param } from '../../lib/router';

  type Counts = Partial<Record<'frauds' | 'genuine' | 'waiting' | 'minFrauds' | 'minGenuine', number>>;
  type Training = Counts & { modelVersion?: Int64; trainedAtMicros?: Int64 };
  type Policy = { policy: { reviewThreshold: number } };
  type Report = { recent?: { detector: string; time: string; statistic?: number; threshold?: number }[] };

  const monitor = 'granary.monitor/fraud';
  const smoothing = 20;
  const pageToken = $derived(param('page'));

  const training = new Resource((signal) => query<Training>('granary.trainer/fraud', 'GetStatus', {}, signal), {
    every: 5,
  });
  const drift = new Resource((signal) => query<Report>(monitor, 'Status', {}, signal), { every: 10 });

  // For each fraud label, the monitor observes 1 − probability, from a model that has not trained on that label.
  const quality = new Resource(
    async (signal) => {
      const [page, { policy }] = await Promise.all([
        history(monitor, { newestFirst: true, pageSize: 1000, pageToken }, signal),
        query<Policy>('granary.policy/fraud', 'GetPolicy', {}, signal),
      ]);
      const frauds = page.records
        .filter((r) => r.type?.endsWith('.Observed') && r.outcome === 'RECORD_OUTCOME_FOLDED')
        .map((r) => ({
          time: Date.parse(r.eventTime ?? r.time) / 1000,
          probability: 1 - Number(r.payload?.value ?? 0),
        }))
        .reverse()
        .sort((a, b) => a.time - b.time);
      return { frauds, threshold: policy.reviewThreshold, next: page.nextPageToken };
    },
    { every: 10 },
  );

  const movingMean = (values: number[]) =>
    values
      .map((_, i) => values.slice(Math.max(0, i + 1 - smoothing), i + 1))
      .map((w) => w.reduce((a, b) => a + b) / w.length);
</script>

<Panel title="Training">
  <Load from={training}>
    {#snippet children(t)}
      <div class="pad stack">
        {#if !t.modelVersion}
          <p class="notice muted">
            The starter rules decide until there are {t.minFrauds} frauds and {t.minGenuine} genuine charges to train on.
            Marks in the <a href="review">review queue</a> count.
          </p>
        {/if}
        <dl class="stats">
          <div>
            <dt>Model version</dt>
            <dd>{t.modelVersion ?? '–'}</dd>
          </div>
          <div>
            <dt>Trained</dt>
            <dd><Time at={t.trainedAtMicros && fromMicros(t.trainedAtMicros)} /></dd>
          </div>
          <div>
            <dt>Frauds in sample</dt>
            <dd>{integer(t.frauds)}</dd>
          </div>
          <div>
            <dt>Genuine in sample</dt>
            <dd>{integer(t.genuine)}</dd>
          </div>
          <div>
            <dt>Waiting for a label</dt>
            <dd>{integer(t.waiting)}</dd>
          </div>
        </dl>
      </div>
    {/snippet}
  </Load>
</Panel>

<Panel title="Quality on confirmed frauds">
  {#snippet tools()}<Pager next={quality.value?.next} />{/snippet}
  <Load from={quality}>
    {#snippet children({ frauds, threshold })}
      {#if frauds.length}
        <Chart
          label="Recall and mean probability over time"
          x={frauds.map((fraud) => fraud.time)}
          series={[
            { label: 'Recall', values: movingMean(frauds.map((fraud) => Number(fraud.probability >= threshold))) },
            { label: 'Mean probability', values: movingMean(frauds.map((fraud) => fraud.probability)) },
          ]}
          format={percent}
          top={1}
          span={10}
          height={260}
        />
        <p class="pad rule muted">
          {count(frauds.length, 'fraud')}, each scored before the model trained on its label; moving means of {smoothing}.
          Recall is the share that reaches the current review threshold of {decimal(threshold * 100)}%. False alarms are
          not measured here: <code>granary eval</code> reports them.
        </p>
      {:else}
        <p class="empty">Nothing is measured until a trained model receives a fraud label.</p>
      {/if}
    {/snippet}
  </Load>
</Panel>

<Panel title="Drift in the model’s error">
  <Load from={drift}>
    {#snippet children({ recent = [] })}
      <Table rows={recent.toReversed()} empty="No drift detected.">
        {#snippet head()}<th>Time</th><th>Detector</th><th class="number">Statistic</th><th class="number">
            Threshold
          </th>{/snippet}
        {#snippet row({ time, detector, statistic, threshold })}
          <tr>
            <td class="muted"><Time at={time} /></td>
            <td>{words(detector, 'DETECTOR_')}</td>
            <td class="number">{decimal(statistic)}</td>
            <td class="number">{decimal(threshold)}</td>
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>
