<script lang="ts">
  import Bar from '../../components/Bar.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { call } from '../../lib/api';
  import type { Cluster } from '../../lib/cluster.svelte';
  import { rate } from '../../lib/format';
  import type { Int64 } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';

  interface Hot {
    grains?: { grain: string; shard: Int64; node: Int64; turnsPerSecond?: number }[];
    silentNodes?: Int64[];
  }

  const { cluster }: { cluster: Cluster } = $props();
  const hot = new Resource((signal) => call<Hot>('ClusterService/ListHotGrains', {}, signal), { every: 3 });
</script>

<Panel title="Hot grains">
  <Load from={hot}>
    {#snippet children({ grains = [], silentNodes })}
      {const busy = $derived(grains.filter((g) => rate(g.turnsPerSecond) !== '0'))}
      {const hottest = $derived(Math.max(1, ...busy.map((g) => g.turnsPerSecond ?? 0)))}
      <Table rows={busy} key={(g) => `${g.node} ${g.shard} ${g.grain}`} empty="No grain is busy.">
        {#snippet head()}<th>Grain</th><th>Leader</th><th class="number">Shard</th><th colspan="2" class="number">
            Turns/s
          </th>{/snippet}
        {#snippet row(g)}
          <tr>
            <td class="clip" style:max-width="min(220px, 28vw)"><GrainLink name={g.grain} /></td>
            <td class="muted">{cluster.name(g.node)}</td>
            <td class="number muted">{g.shard}</td>
            <td><Bar share={(g.turnsPerSecond ?? 0) / hottest} /></td>
            <td class="number">{rate(g.turnsPerSecond)}</td>
          </tr>
        {/snippet}
      </Table>
      {#if silentNodes}<p class="pad rule warn">No answer from {silentNodes.map(cluster.name).join(', ')}.</p>{/if}
    {/snippet}
  </Load>
</Panel>
