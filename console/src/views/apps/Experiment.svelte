<!-- @component The variants of a ranking, compared with the first one. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import type { RankSpec } from '../../lib/apps';
  import { decimal, integer } from '../../lib/format';
  import type { Estimate, Experiment } from './stats';

  /** The definition is known only for an active experiment. */
  const { experiment, defined }: { experiment: Experiment; defined?: RankSpec } = $props();
  const { event, active, firstVersion, lastVersion, split, variants } = $derived(experiment);
  const control = $derived(variants[0]);
  const compares = $derived(variants.length > 1);
  const rates = $derived(control.rates?.flatMap((_, i) => variants.map((v) => ({ name: v.name, ...v.rates![i] }))));
  const columns = [
    ['Lists', 'lists'],
    ['Items', 'items'],
    ['Fallback', 'fallbacks'],
    ['Degraded', 'degraded'],
    ['Failed', 'failed'],
  ] as const;
  const verdicts: Record<string, string> = {
    higher: 'Higher than',
    lower: 'Lower than',
    unclear: 'The data cannot tell it from',
    too_few: 'Too little data to compare with',
  };
  const signed = (n = 0) => (n > 0 ? '+' : '') + decimal(n);
  const facts = (r: RankSpec) =>
    Object.entries({
      each: r.each,
      from: r.sources?.map((s) => (s.seeds ? `{${s.name}: ${s.seeds}}` : s.name)).join(', '),
      exclude: r.exclude?.join(', '),
      where: r.where,
      explore: r.explore,
      stale: `${Number(r.staleMicros) / 1e6}s`,
      candidates: r.candidates,
    }).filter(([, value]) => value);
</script>

{#snippet estimate(e: Estimate | undefined, format: typeof decimal)}
  {e ? format(e.value) : '–'}
  {#if e?.low !== undefined}<span class="muted">({format(e.low)} to {format(e.high)})</span>{/if}
{/snippet}

<Panel title="Ranking of {event}{active ? '' : ` until version ${lastVersion}`}">
  {#snippet tools()}
    <span class="muted">Since version {firstVersion}{compares ? `, split by ${split ?? 'request'}` : ''}</span>
  {/snippet}
  {#if defined}
    <dl class="facts pad">
      {#each facts(defined) as [key, value] (key)}<dt>{key}</dt>
        <dd class="mono wrap">{value}</dd>{/each}
    </dl>
  {/if}
  <div class={{ rule: defined }}>
    <Table stacked rows={variants}>
      {#snippet head()}
        <th>Variant</th>
        {#each columns as [title] (title)}<th class="number">{title}</th>{/each}
      {/snippet}
      {#snippet row(variant, i)}
        <tr>
          <td class="wrap name">{variant.name} <code class="muted">{defined?.variants[i]?.score}</code></td>
          {#each columns as [title, key] (key)}<td class="number" data-label={title}>{integer(variant[key])}</td>{/each}
        </tr>
      {/snippet}
    </Table>
  </div>
  <div class="rule">
    <Table stacked rows={rates ?? []} empty="Add a label of {event} to measure its lists.">
      {#snippet head()}
        <th>Label</th><th class="number">True</th><th class="number">Per list (95% interval)</th>
        {#if compares}<th class="number">Difference</th><th>Result</th>{/if}
      {/snippet}
      {#snippet row({ label, name, positives, rate, difference, verdict })}
        <tr>
          <td class="wrap name">{label}{name ? ` in ${name}` : ''}</td>
          <td class="number" data-label="True">{integer(positives)}</td>
          <td class="number" data-label="Per list">{@render estimate(rate, decimal)}</td>
          {#if compares}
            <td class="number" data-label="Difference">{@render estimate(difference, signed)}</td>
            <td class="wrap">{verdict ? `${verdicts[verdict]} ${control.name}` : ''}</td>
          {/if}
        </tr>
      {/snippet}
    </Table>
  </div>
  {#if active}
    <p class="pad rule muted">
      A fallback list lacked its model, a degraded one could not read an input, and in a failed one an expression used a
      null.
      {#if compares}
        A comparison needs true labels from many keys, none of which has a large share of the lists. Choose the label
        and the end date beforehand: repeated looks find differences by chance.
      {/if}
    </p>
  {/if}
</Panel>

<style>
  .name {
    flex-basis: 100%;
  }
</style>
