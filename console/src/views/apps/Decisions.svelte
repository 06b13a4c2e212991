<!-- @component The hit rates of one version's outcomes and rules, with the shadow rules beside the live ones. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import type { Spec } from '../../lib/apps';
  import { count, integer } from '../../lib/format';
  import Share from './Share.svelte';
  import type { DecisionStats, Hits } from './stats';

  /** The spec is known only for the active version. */
  const { stats, spec }: { stats: DecisionStats; spec?: Spec } = $props();
  const { total, degraded, stopped, heldOut, outcomes = [], rules = [], lists = [], shadow = [] } = $derived(stats);
  const defined = $derived(spec?.decide?.find((d) => d.name === stats.event));
  const labels = $derived(total?.labels?.map((l) => l.label) ?? []);
  const hasShadow = $derived(rules.some((r) => r.shadow));
  const names = $derived([...new Set([...outcomes.map((o) => o.outcome), ...shadow.map((s) => s.shadow)])]);

  const sum = (all: (Hits | undefined)[]) => all.reduce((n, hits) => n + BigInt(hits?.count ?? 0), 0n);
  const rows = $derived([
    ...lists.map((l) => ({ rule: `${l.rule.replace('_', ' ')} of ${l.listed}`, decided: l.hits })),
    ...rules,
  ] as typeof rules);
</script>

{#snippet labelHeads()}
  {#each labels as label (label)}<th class="number">{label}: true / false</th>{/each}
{/snippet}
{#snippet labelCells(hits?: Hits)}
  {#each labels as label (label)}
    {const found = $derived(hits?.labels?.find((l) => l.label === label))}
    <td class="number" data-label="{label}: true / false">
      {integer(found?.positives)}
      <span class="muted">/ {integer(Number(found?.negatives ?? 0) + Number(found?.matured ?? 0))}</span>
      {#if found?.immature}<p class="muted">{integer(found.immature)} not yet mature</p>{/if}
    </td>
  {/each}
{/snippet}

<Panel title="Outcomes of {stats.event}">
  {#snippet tools()}
    {#if degraded?.count}<span class="badge warn">{integer(degraded.count)} degraded</span>{/if}
    {#if stopped?.count}<span class="badge muted">{integer(stopped.count)} stopped</span>{/if}
    {#if heldOut?.count}<span class="badge muted">{integer(heldOut.count)} held out</span>{/if}
    <span class="muted">{count(total?.count ?? 0, 'decision')} by version {stats.version}</span>
  {/snippet}
  <Table stacked rows={names} empty="This version has made no decisions yet.">
    {#snippet head()}
      <th>Outcome</th><th class="number">Live</th>
      {#if hasShadow}<th class="number">With shadow rules</th>{/if}
      {@render labelHeads()}
    {/snippet}
    {#snippet row(name)}
      {const hits = $derived(outcomes.find((o) => o.outcome === name)?.hits)}
      <tr>
        <td class="clip name" title={name}>{name}</td>
        <td class="number" data-label="Live"><Share n={hits?.count} of={total?.count} /></td>
        {#if hasShadow}
          <td class="number" data-label="With shadow rules">
            <Share n={sum(shadow.filter((s) => s.shadow === name).map((s) => s.hits))} of={total?.count} />
          </td>
        {/if}
        {@render labelCells(hits)}
      </tr>
    {/snippet}
  </Table>
</Panel>

<Panel title="Rules of {stats.event}">
  <Table stacked {rows} empty="No rule or list has decided.">
    {#snippet head()}
      <th>Rule</th><th class="number">Decided</th><th class="number">Matched</th><th class="number">Failed</th>
      {@render labelHeads()}
    {/snippet}
    {#snippet row({ rule, shadow, decided, matched, failed, untrained, changed })}
      {const skipped = $derived(Number(untrained?.count ?? 0))}
      {const definition = $derived(defined?.rules?.find((r) => r.name === rule))}
      {const addsPoints = $derived(definition && !definition.then)}
      <tr>
        <td class="wrap name">
          {rule}
          {#if shadow}<span class="badge muted">shadow</span>{/if}
          {#if definition}<p class="mono muted">
              {definition.when} → {definition.then ?? `${definition.points ?? 0} points`}
            </p>{/if}
          {#if skipped}<p class="muted">Skipped on {integer(skipped)} before its model was trained</p>{/if}
          {#if changed}
            <p class="warn">Would change {changed.map((c) => `${integer(c.hits?.count)} × ${c.outcome}`).join(', ')}</p>
          {/if}
        </td>
        <td class="number" data-label="Decided">
          {#if addsPoints}–{:else}<Share n={decided?.count} of={total?.count} />{/if}
        </td>
        <td class="number" data-label="Matched">{integer((matched ?? decided)?.count)}</td>
        <td class="number" data-label="Failed">{integer(Number(failed?.count ?? 0) - skipped)}</td>
        {@render labelCells(addsPoints ? matched : decided)}
      </tr>
    {/snippet}
  </Table>
  {#if rows.length}
    <p class="pad rule muted">
      The first live rule that matches decides, unless it adds points; a shadow rule counts as if it were live. A
      condition fails if it uses a null.
    </p>
  {/if}
</Panel>

<style>
  .name {
    flex-basis: 100%;
  }
  .wrap.name {
    min-width: 260px;
  }
</style>
