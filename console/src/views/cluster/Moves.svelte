<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Time from '../../components/Time.svelte';
  import { call } from '../../lib/api';
  import type { Cluster } from '../../lib/cluster.svelte';
  import { bytes, count } from '../../lib/format';
  import type { Shard } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';

  type Change = { why: string; time?: string };
  type Plan = { next?: Change[]; waits?: string[]; recent?: Change[] };

  const { cluster, shards }: { cluster: Cluster; shards: Shard[] } = $props();
  const plan = new Resource((signal) => call<Plan>('ClusterService/Plan', {}, signal), { every: 5 });
  const moves = $derived(shards.flatMap((shard) => shard.moves?.map((move) => ({ shard: shard.id, ...move })) ?? []));
  const total = $derived(Math.max(moves.length, cluster.status.value?.moves ?? 0));
</script>

<Panel title="Moves">
  <Load from={plan}>
    {#snippet children({ next = [], waits = [], recent = [] })}
      {const planned = $derived([...next.map((change) => change.why), ...waits].slice(0, 5))}
      <div class="pad stack tight wrap">
        <p class={{ muted: !total }}>{total ? count(total, 'move') : 'No moves'} in progress.</p>
        {#each moves as move, i (i)}
          <div class="row">
            <span class="grow"><strong>Shard {move.shard} to {cluster.name(move.node)}</strong>: {move.what}</span>
            {#if move.bytesTotal}
              <progress
                aria-label="Snapshot of shard {move.shard}"
                value={Number(move.bytesDone ?? 0)}
                max={Number(move.bytesTotal)}
              ></progress>
              <span class="muted">{bytes(move.bytesDone)} of {bytes(move.bytesTotal)}</span>
            {/if}
          </div>
        {/each}
        {#if planned.length}
          <h3>Planned</h3>
          <ul>
            {#each planned as why, i (i)}<li>{why}</li>{/each}
          </ul>
        {/if}
        {#if recent.length}
          <h3>Recent</h3>
          <dl class="facts">
            {#each recent.slice(0, 4) as { time, why }, i (i)}<dt><Time at={time} /></dt>
              <dd>{why}</dd>{/each}
          </dl>
        {/if}
      </div>
    {/snippet}
  </Load>
</Panel>

<style>
  progress {
    width: 90px;
    accent-color: var(--accent);
  }
</style>
