<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import type { Cluster } from '../../lib/cluster.svelte';
  import { integer, latency, rate } from '../../lib/format';
  import type { Paged, Shard } from '../../lib/messages';
  import type { Resource } from '../../lib/resource.svelte';
  import { param, replace } from '../../lib/router';

  const { cluster, shards }: { cluster: Cluster; shards: Resource<Paged & { shards?: Shard[] }> } = $props();
  const all = $derived(shards.value?.shards ?? []);
  const turns = (shard: Shard) => shard.load?.turnsPerSecond ?? 0;
  const hottest = $derived(Math.max(1, ...all.map(turns)));
  const rank = (id: string) => cluster.nodes.value?.findIndex((node) => node.id === id) ?? 0;
  const leaders = $derived([...new Set(all.map((shard) => shard.leader ?? ''))].sort((a, b) => rank(a) - rank(b)));
  const selected = $derived(all.find((shard) => shard.id === param('shard')));

  const trouble = (shard: Shard) =>
    shard.unavailable || (!shard.leader && 'no leader') || (shard.underReplicated && 'under-replicated') || '';
  const describe = (shard: Shard) =>
    [`Shard ${shard.id}`, `${rate(turns(shard))} turns per second`, trouble(shard)].filter(Boolean).join(', ');
</script>

<Panel title="Shards by leader">
  {#snippet tools()}
    {#if all.length}<span class="muted">0</span><span class="scale"></span><span class="muted">
        {rate(hottest)} turns/s
      </span>{/if}
    <Pager next={shards.value?.nextPageToken} />
  {/snippet}
  <Load from={shards}>
    <div class="pad map" role="radiogroup" aria-label="Shard">
      {#each leaders as leader (leader)}
        <span class={['clip', leader ? 'muted' : 'bad']}>{leader ? cluster.name(leader) : 'no leader'}</span>
        <div class="cells">
          {#each all.filter((shard) => (shard.leader ?? '') === leader) as shard (shard.id)}
            <label
              class={{ troubled: trouble(shard) }}
              title={describe(shard)}
              style:--share="{(100 * turns(shard)) / hottest}%"
            >
              <input
                type="radio"
                name="shard"
                aria-label={describe(shard)}
                checked={shard === selected}
                onchange={() => replace({ shard: shard.id })}
              />
              {shard.id}
            </label>
          {/each}
        </div>
      {/each}
    </div>
    {#if all.some(trouble)}<p class="note muted">Dashed shards are under-replicated or unavailable.</p>{/if}
    {#if selected}
      <dl class="pad rule facts">
        <dt>Shard {selected.id}</dt>
        <dd class={trouble(selected) ? 'warn' : 'good'}>{trouble(selected) || 'healthy'}</dd>
        <dt>Load</dt>
        <dd>
          {rate(turns(selected))} turns/s, commit p99 {latency(selected.load?.commitP99Seconds)}, {integer(
            selected.load?.queuedEvents,
          )} queued
        </dd>
        <dt>Applied index</dt>
        <dd>{integer(selected.appliedIndex)}</dd>
        <dt>Replicas</dt>
        <dd>
          {#each selected.replicas ?? [] as { node, role, lag }, i (i)}
            <div>
              {cluster.name(node)}
              <span class="muted">
                {node === selected.leader
                  ? 'leader'
                  : `${role.endsWith('VOTER') ? 'follower' : 'learner'}, lag ${integer(lag)}`}
              </span>
            </div>
          {/each}
        </dd>
      </dl>
    {/if}
  </Load>
</Panel>

<style>
  .map {
    display: grid;
    grid-template-columns: fit-content(140px) 1fr;
    align-items: baseline;
    gap: 6px 16px;
  }
  .note {
    padding: 0 14px 12px;
  }
  .cells {
    display: flex;
    flex-wrap: wrap;
    gap: 4px;
  }
  label {
    position: relative;
    justify-content: center;
    min-width: 40px;
    height: 32px;
    border-radius: 4px;
    background: color-mix(in srgb, var(--heat) var(--share), var(--subtle));
    color: var(--text);
    font-size: 12px;
  }
  label.troubled {
    border: 1.5px dashed var(--bad);
  }
  label:has(:checked, :focus-visible) {
    outline: 2px solid var(--accent);
    outline-offset: 1px;
  }
  input {
    position: absolute;
    inset: 0;
    width: 100%;
    height: 100%;
    margin: 0;
    opacity: 0;
    cursor: pointer;
  }
  .scale {
    width: 56px;
    height: 8px;
    border-radius: 2px;
    background: linear-gradient(90deg, var(--subtle), var(--heat));
  }
</style>
