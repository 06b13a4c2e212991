<!-- @component The net cost against one rule's threshold. -->
<script lang="ts">
  import Chart from '../../components/Chart.svelte';
  import { amount, type Curve, type Report } from './backtest';

  const { report, curve }: { report: Report; curve: Curve } = $props();
  const { rule, model, outcome, currency, current = 0, best = 0, points } = $derived(curve);
  const x = $derived(points.map((p) => p.threshold ?? 0));
  const costs = $derived(points.map((p) => p.cost ?? 0));
  const lows = $derived(points.map((p) => p.low ?? 0));
  const uncertain = $derived(lows.some((low, i) => low < costs[i]));
  const series = $derived(
    uncertain
      ? [
          { label: 'At best', values: lows },
          { label: 'At worst', values: costs },
        ]
      : [{ label: 'Net cost', values: costs }],
  );
  const marks = $derived(
    best === current
      ? [{ x: best, label: 'current and best' }]
      : [
          { x: current, label: 'current' },
          { x: best, label: 'best' },
        ],
  );
  const title = $derived(
    `Net cost ${report.monthly ? 'per month' : 'of the tested events'} by the threshold of ${rule}`,
  );
  const format = (cost: number) => amount(report, cost, currency);

  function costAt(threshold: number) {
    const i = x.indexOf(threshold);
    return `${lows[i] < costs[i] ? 'up to' : 'about'} ${format(costs[i])}`;
  }
</script>

<div class="pad rule stack tight">
  <h3>{title}</h3>
  <p>
    This file gives {outcome} from {current} on, which costs {costAt(current)}.
    {best === current
      ? 'No other threshold is known to cost less.'
      : `The best threshold is ${best}, at ${costAt(best)}.`}
    {#if uncertain}<span class="muted">
        The lines part where the truth is unknown, as for events that were stopped at the time.
      </span>{/if}
  </p>
</div>
<Chart
  label={title}
  {x}
  {series}
  {marks}
  {format}
  formatX={String}
  axis="number"
  height={180}
  exact={(column, i) => (column ? format(series[column - 1].values[i]) : `${model} from ${x[i]}`)}
/>

<style>
  div {
    padding-bottom: 0;
  }
  h3 {
    font-size: inherit;
  }
</style>
