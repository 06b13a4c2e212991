<!-- @component The share of passed events that are labelled true, and its trend. -->
<script lang="ts">
  import Chart from '../../components/Chart.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { integer, share } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { link } from '../../lib/router';
  import { windowText } from '../review/units';
  import { type Group, numberOf, pacing, rateText, readGroups, total } from './groups';
  import type { Measure, Statements } from './statements';

  const { event, statements }: { event: string; statements: Statements } = $props();
  const { name, unless, otherwiseFalse, afterMicros } = $derived(statements.label!);
  const sql = $derived(statements.trend());
  const trend = new Resource((signal) => readGroups(sql, signal), pacing);
  const groups = $derived(trend.value?.groups ?? []);
  const sum = (measure: Measure) => total(groups, measure);

  const dateOf = (g: Group) => g.key.text.slice(0, 10);
  const isImmature = (g: Group) => numberOf(g.mature_count) < numberOf(g.passed_count);
  const points = $derived(groups.filter((g) => numberOf(g.passed_count)));
  const x = $derived(points.map((g) => Date.parse(dateOf(g)) / 1000));
  const rates = $derived(points.map((g) => numberOf(g.fraud_count) / numberOf(g.passed_count)));
  const firstImmature = $derived(otherwiseFalse ? points.findIndex(isImmature) : -1);
  // The shade starts at the last mature point, because the line falls from there for lack of labels.
  const marks = $derived.by(() => {
    if (firstImmature < 0) return [];
    const label = firstImmature ? 'Immature after' : 'Immature from';
    return [{ x: x[Math.max(0, firstImmature - 1)], label, shaded: true }];
  });
  const age = $derived(afterMicros ? windowText(Number(afterMicros) / 1e6) : '14 days');

  function bucketText(seconds: number): string {
    const date = new Date(seconds * 1000).toISOString().slice(0, 10);
    return statements.bucket === 'week' ? `Week of ${date}` : date;
  }

  function legend(column: number, i: number): string {
    const point = points[i];
    if (!column) return bucketText(x[i]);
    const counts = `${integer(point.fraud_count?.integer)} of ${integer(point.passed_count?.integer)}`;
    return `${share(rates[i])}${isImmature(point) ? ' so far' : ''} (${counts})`;
  }
</script>

{#snippet rate(title: string, frauds: number, passed: number)}
  <div>
    <dt>{title}</dt>
    <dd>
      {rateText(frauds, passed)}
      <p><small>{integer(frauds)} of {integer(passed)} that passed</small></p>
    </dd>
  </div>
{/snippet}

<Panel title="Rate of {name} in {event}">
  {#snippet tools()}<a href={link('sql', { q: sql })}>Open in SQL</a>{/snippet}
  <Load from={trend}>
    <dl class="stats pad">
      {#if otherwiseFalse}{@render rate('Mature', sum('mature_fraud_count'), sum('mature_count'))}{/if}
      {@render rate(
        otherwiseFalse ? 'Immature, so far' : 'So far',
        sum('fraud_count') - sum('mature_fraud_count'),
        sum('passed_count') - sum('mature_count'),
      )}
      {#if otherwiseFalse}{@render rate('Together, so far', sum('fraud_count'), sum('passed_count'))}{/if}
      <div>
        <dt>Left out: stopped{unless ? ` or ${unless}` : ''}</dt>
        <dd>
          {integer(sum('all_count') - sum('passed_count'))}
          <p><small>{integer(sum('avoided_count'))} labelled {name}</small></p>
        </dd>
      </div>
    </dl>
    {#if points.length}
      <div class="rule">
        <Chart
          label="Rate of {name} by {statements.bucket}"
          {x}
          series={[{ label: `Rate of ${name}`, values: rates }]}
          {marks}
          exact={legend}
          format={share}
          formatX={bucketText}
          axis="utc"
          span={7 * 86_400}
          top={0.001}
          height={200}
        />
      </div>
    {/if}
    <p class="pad rule muted">
      The rate divides by all events that passed, with or without a label.
      {#if otherwiseFalse}
        An event is mature after {age}. Until then its label may still arrive, so the immature rate is likely to rise.
        {#if points.length && !sum('mature_count')}No passed event of this period is that old.{/if}
      {:else}
        It is a lower bound. To see which days are complete, give {name} <code>otherwise: false</code> and an
        <code>after</code> age.
      {/if}
    </p>
  </Load>
</Panel>
