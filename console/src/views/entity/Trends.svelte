<!-- @component A key's features over time. Every point is a read at that time, and the lines between are dashed. -->
<script lang="ts">
  import Chart from '../../components/Chart.svelte';
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import type { Feature, Spec } from '../../lib/apps';
  import { clock, count } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { param } from '../../lib/router';
  import { featureText } from '../review/units';
  import { isNumeric, type Key, type Reading, readFeatures, toPoint } from './features';
  import type { RecentEvent } from './recent';

  interface Props {
    of: Key;
    spec: Spec;
    features: Feature[];
    events: RecentEvent[];
    records: number;
    currency: string;
  }
  const { of, spec, features, events, records, currency }: Props = $props();
  const steps = 24;
  const parallel = 3;
  const periods: Record<string, string> = {
    '': 'Around the events above',
    1: 'Last day',
    7: 'Last 7 days',
    30: 'Last 30 days',
  };
  const days = $derived(Object.hasOwn(periods, param('days')) ? param('days') : '');

  // A short window would be empty at most regular times, so each event is read too, and the moment before it.
  const times = $derived.by(() => {
    const [now, known] = [Date.now(), events.map((e) => Date.parse(e.time))];
    const [first, last] = [Math.min(...known), Math.max(...known)];
    const margin = Math.max(60_000, (last - first) / 10);
    const [from, to] = days
      ? [now - Number(days) * 86_400_000, now]
      : [first - margin, Math.min(last + margin, Math.max(last, now))];
    const regular = Array.from({ length: steps + 1 }, (_, i) => Math.round(from + ((to - from) * i) / steps));
    const all = [...regular, ...known.flatMap((t) => [t - 1, t])].filter(
      (t) => t >= Math.max(0, from - 1) && t <= to + 1,
    );
    return [...new Set(all)].sort((a, b) => a - b);
  });

  // Each read of a busy key can replay its whole history.
  let requested = $state(false);
  const allowed = $derived(requested || records <= 2000);
  let done = $state(0);
  const samples = new Resource(async (signal) => {
    if (!allowed) return undefined;
    const [at, readings] = [times, [] as Map<string, Reading>[]];
    while (readings.length < at.length) {
      done = readings.length;
      const next = at.slice(readings.length, readings.length + parallel);
      readings.push(...(await Promise.all(next.map((t) => readFeatures(of, signal, t)))));
    }
    return { at, readings };
  });

  const text = (feature: Feature, r?: Reading) =>
    featureText(feature, spec, r?.value, currency) + (r?.doubt ? ` (${r.doubt})` : '');
</script>

<Panel title="Features over time">
  {#snippet tools()}
    <Choice label="Period" name="days" value={days} options={['', '1', '7', '30']} text={(d) => periods[d]} />
  {/snippet}
  {#if !allowed}
    <p class="pad row muted">
      This key has {count(records, 'record')}, so its past can take minutes to compute.
      <button class="small" onclick={() => (requested = true)}>Compute</button>
    </p>
  {:else if !samples.value && !samples.error}
    <p class="pad row muted">
      <progress aria-label="Points read" max={times.length} value={done}></progress> Loading…
      {#if requested}<button class="small" onclick={() => (requested = false)}>Stop</button>{/if}
    </p>
  {:else}
    <Load from={samples}>
      {#snippet children({ at, readings })}
        <div class="charts">
          {#each features as feature (feature.name)}
            {const line = $derived(readings.map((r) => r.get(feature.name)))}
            <div>
              <h3 class="clip">{feature.name}</h3>
              {#if isNumeric(feature)}
                <Chart
                  label="{feature.name} over time"
                  x={at.map((t) => t / 1000)}
                  series={[{ label: feature.name, values: line.map(toPoint) }]}
                  format={(n) => featureText(feature, spec, { doubleValue: n }, currency)}
                  exact={(column, i) => (column ? text(feature, line[i]) : clock(at[i]))}
                  height={120}
                  sampled
                />
              {:else}
                {const texts = $derived(line.map((r) => text(feature, r)))}
                <Table rows={[...texts.keys()].filter((i) => texts[i] !== texts[i - 1]).reverse()}>
                  {#snippet head()}<th>First read at</th><th>Value</th>{/snippet}
                  {#snippet row(i)}<tr>
                      <td class="muted">{clock(at[i])}</td><td class="wrap"><bdi>{texts[i]}</bdi></td>
                    </tr>{/snippet}
                </Table>
              {/if}
            </div>
          {/each}
        </div>
        <p class="pad rule muted">
          Each dot is the value at that event time, by today’s definitions and with events that arrived late, so a past
          decision may have seen another. The values between dots were not read, and incomplete ones are left out.
        </p>
      {/snippet}
    </Load>
  {/if}
</Panel>

<style>
  .charts {
    --table-height: 165px;
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(min(100%, 420px), 1fr));
  }
  .charts > div {
    min-width: 0;
  }
  h3 {
    padding: 12px 14px 0;
  }
</style>
