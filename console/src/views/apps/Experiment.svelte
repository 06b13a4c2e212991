<!-- @component The variants of a ranking, compared with the first one. -->
<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import type { RankSpec, Spec } from '../../lib/apps';
  import { count, decimal, integer, money, plainAmount } from '../../lib/format';
  import type { Resource } from '../../lib/resource.svelte';
  import { amountUnit, isMinor, providerIn } from '../review/units';
  import type { Estimate, Experiment, RevenueReport } from './stats';

  interface Props {
    experiment: Experiment;
    /** The definition is known only for an active experiment. */
    defined?: RankSpec;
    spec: Spec;
    revenue: Resource<RevenueReport>;
    /** The records that have been read for the revenue so far. */
    read: number;
  }

  const { experiment, defined, spec, revenue, read }: Props = $props();
  const { event, active, firstVersion, lastVersion, split, unitsEstimated, variants } = $derived(experiment);
  const control = $derived(variants[0]);
  const compares = $derived(variants.length > 1);
  const unit = $derived(split ?? 'request');
  const rates = $derived(control.rates?.flatMap((_, i) => variants.map((v) => ({ name: v.name, ...v.rates![i] }))));
  const counts = $derived((rates ?? []).map((r) => ({ ...r, total: integer(r.positives), format: decimal })));
  const amounts = $derived(
    counts.flatMap(({ name, label, amount }) => {
      if (!amount) return [];
      const { currency = '', anyCurrency } = amount;
      const unit = amountUnit(spec, label);
      const minor = isMinor(unit) && !anyCurrency;
      const format = (n = 0) => (minor ? money(n, currency, providerIn(unit)) : `${decimal(n)} ${currency}`.trim());
      return [{ ...amount, name, label: `${label} amount`, total: format(amount.sum), rate: undefined, format }];
    }),
  );
  const divided = $derived(
    control.rates?.filter(
      ({ label, amount: a }) => a && !a.currency && !a.anyCurrency && isMinor(amountUnit(spec, label)),
    ) ?? [],
  );
  const mixed = $derived(control.rates?.filter((r) => r.amount?.anyCurrency) ?? []);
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
  const mean = (e?: Estimate, format = decimal) => (e ? format(e.value) : '–');
  function source(s: NonNullable<RankSpec['sources']>[number]) {
    if (!s.current) return s.seeds ? `{${s.name}: ${s.seeds}}` : s.name;
    const match = s.match ? `, match: {${s.match}: ${s.seeds}}` : '';
    return `{current: ${s.name}${match}${s.ascending ? ', order: ascending' : ''}}`;
  }
  const facts = (r: RankSpec) =>
    Object.entries({
      each: r.each,
      from: r.sources?.map(source).join(', '),
      exclude: r.exclude?.join(', '),
      where: r.where,
      at_most: r.atMost?.map((q) => `${q.name}: ${q.count}`).join(', '),
      pin: r.pin,
      explore: r.explore,
      stale: `${Number(r.staleMicros) / 1e6}s`,
      candidates: r.candidates,
    }).filter(([, value]) => value);
</script>

{#snippet difference(e: Estimate | undefined, format: typeof decimal)}
  {const signed = (n = 0) => (n > 0 ? '+' : '') + format(n)}
  {e ? signed(e.value) : '–'}
  {#if e?.low !== undefined}<span class="muted">({signed(e.low)} to {signed(e.high)})</span>{/if}
{/snippet}

{#snippet revenueTable({ experiments }: RevenueReport)}
  {const measured = $derived(experiments?.find(({ id }) => id === experiment.id))}
  <Table
    stacked
    rows={measured?.currencies?.flatMap(({ currency = '', variants }) => variants.map((v) => ({ ...v, currency }))) ??
      []}
    empty="No order has followed a list of its {unit}."
  >
    {#snippet head()}
      <th>Revenue</th><th class="number">Orders</th><th class="number">Refunded</th><th class="number">Net</th>
      <th class="number">Net per {unit}</th>
      {#if compares}<th class="number">Difference (95% interval)</th><th>Result</th>{/if}
    {/snippet}
    {#snippet row({ name, currency, orders, refunded, net })}
      {const format = (n = 0) => plainAmount(n, currency, false)}
      <tr>
        <td class="wrap name">{currency} revenue{name ? ` in ${name}` : ''}</td>
        <td class="number" data-label="Orders">{integer(orders)}</td>
        <td class="number" data-label="Refunded">{format(refunded)}</td>
        <td class="number" data-label="Net">{format(net.sum)}</td>
        <td class="number" data-label="Net per {unit}">{mean(net.perUnit, format)}</td>
        {#if compares}
          <td class="number" data-label="Difference">{@render difference(net.perUnitDifference, format)}</td>
          <td class="wrap">{net.verdict ? `${verdicts[net.verdict]} ${control.name}` : ''}</td>
        {/if}
      </tr>
    {/snippet}
  </Table>
  {#if measured?.omitted}
    <p class="pad rule muted">
      The revenue leaves out {measured.omitted.map((o) => `${o.description} (${integer(o.count)})`).join('; ')}.
    </p>
  {/if}
{/snippet}

<Panel title="Ranking of {event}{active ? '' : ` until version ${lastVersion}`}">
  {#snippet tools()}
    <span class="muted">Since version {firstVersion}{compares ? `, split by ${unit}` : ''}</span>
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
        <th>Variant</th><th class="number">Share</th><th class="number">Keys</th>
        {#each columns as [title] (title)}<th class="number">{title}</th>{/each}
      {/snippet}
      {#snippet row(variant, i)}
        <tr>
          <td class="wrap name">{variant.name} <code class="muted">{defined?.variants[i]?.score}</code></td>
          <td class="number" data-label="Share">
            {decimal(100 * (variant.share ?? (variants.some((v) => v.share) ? 0 : 1 / variants.length)))}%
          </td>
          <td class="number" data-label="Keys">
            {variant.units === undefined ? 'Not counted' : (unitsEstimated ? '~' : '') + integer(variant.units)}
          </td>
          {#each columns as [title, key] (key)}<td class="number" data-label={title}>{integer(variant[key])}</td>{/each}
        </tr>
      {/snippet}
    </Table>
  </div>
  {#if split && spec.rank?.some((r) => r.name === event && r.revenue)}
    <div class="rule">
      {#if revenue.value || revenue.error}
        <Load from={revenue} children={revenueTable} />
      {:else}
        <p class="empty" role="status">Measuring revenue: read {count(read, 'record')}…</p>
      {/if}
    </div>
  {/if}
  <div class="rule">
    <Table stacked rows={[...counts, ...amounts]} empty="Add a label of {event} to measure its lists.">
      {#snippet head()}
        <th>Label</th><th class="number">Total</th><th class="number">Per list</th>
        <th class="number">Per {unit}</th>
        {#if compares}<th class="number">Difference (95% interval)</th><th>Result</th>{/if}
      {/snippet}
      {#snippet row({ label, name, total, rate, perUnit, perUnitDifference, verdict, format })}
        <tr>
          <td class="wrap name">{label}{name ? ` in ${name}` : ''}</td>
          <td class="number" data-label="Total">{total}</td>
          <td class="number" data-label="Per list">{mean(rate)}</td>
          <td class="number" data-label="Per {unit}">{mean(perUnit, format)}</td>
          {#if compares}
            <td class="number" data-label="Difference">{@render difference(perUnitDifference, format)}</td>
            <td class="wrap">{verdict ? `${verdicts[verdict]} ${control.name}` : ''}</td>
          {/if}
        </tr>
      {/snippet}
    </Table>
  </div>
  {#each divided as { label } (label)}
    <p class="pad rule muted">
      The amounts of {label} are minor units divided by 100. A name such as <code>jpy_minor</code> sets their currency.
    </p>
  {/each}
  {#each mixed as { label } (label)}
    <p class="pad rule warn">
      The amounts of {label} are shown as sent, and are valid only if all have one currency. Select it with the label’s
      <code>where</code>.
    </p>
  {/each}
  {#if active}
    <p class="pad rule muted">
      A fallback list lacked its model, a degraded one could not read an input, and in a failed one an expression used a
      null.
      {#if compares}
        Variants are compared per {unit}. The intervals stay valid however often you look.
      {/if}
    </p>
  {/if}
</Panel>

<style>
  .name {
    flex-basis: 100%;
  }
</style>
