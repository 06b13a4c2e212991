<script lang="ts">
  import Confirm from '../../components/Confirm.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { call } from '../../lib/api';
  import { type Cluster, isUp, nodeName } from '../../lib/cluster.svelte';
  import { bytes, count, integer, percent, rate, words } from '../../lib/format';
  import type { Node } from '../../lib/messages';
  import { may } from '../../lib/roles';

  const { cluster }: { cluster: Cluster } = $props();
  let chosen = $state<Node>();
  let force = $state(false);
  const isDrained = (node: Node) => !!node.drain && node.drain !== 'DRAIN_STATE_UNDER_WAY';
  const verb = (node: Node) => (node.drain ? 'Stop draining' : 'Drain');

  async function drain(node: Node) {
    await call('ClusterService/DrainNode', { node: node.id, force, cancel: !!node.drain });
    cluster.nodes.reload();
  }
</script>

<Panel title="Nodes">
  <Load from={cluster.nodes}>
    {#snippet children(nodes)}
      <!-- A sole node has nowhere to move its replicas. -->
      {const drainable = $derived(may('admin') && (nodes.length > 1 || nodes.some((node) => node.drain)))}
      <Table stacked rows={nodes} key={(node) => node.id} empty="The cluster has no members yet.">
        {#snippet head()}
          <th>Node</th><th>Status</th><th>Address</th>
          {#each ['Leads', 'Replicas', 'Events/s', 'CPU', 'Memory', 'Disk'] as title (title)}<th class="number">
              {title}
            </th>{/each}
          {#if drainable}<th><span class="hidden">Actions</span></th>{/if}
        {/snippet}
        {#snippet row(node)}
          {const load = $derived(isUp(node) ? node.load : undefined)}
          <tr>
            <td><strong>{nodeName(node)}</strong> <span class="muted">{node.zone}</span></td>
            <td>
              <span class={['badge', isUp(node) ? 'good' : 'bad']}>{words(node.status, 'NODE_STATUS_')}</span>
              {#if node.drain}<span class="badge warn">
                  {isDrained(node) ? 'drained' : 'draining'}
                </span>{/if}
              {#if node.cordoned}<span class="badge warn">cordoned</span>{/if}
              {#if load?.refusesEvents}<span class="badge bad">refuses events</span>{/if}
            </td>
            <td class="mono muted">{node.apiAddress}</td>
            <td class="number" data-label="Leads">{integer(node.shardsLed)}</td>
            <td class="number" data-label="Replicas">{integer(node.shardsHeld)}</td>
            <td class="number" data-label="Events/s">{load ? rate(load.work?.eventsPerSecond) : '–'}</td>
            <td class="number" data-label="CPU">{load ? percent(load.cpu) : '–'}</td>
            <td class="number" data-label="Memory">{load?.memoryBytes ? bytes(load.memoryBytes) : '–'}</td>
            <td class="number" data-label="Disk">{load ? bytes(load.diskBytes) : '–'}</td>
            {#if drainable}<td class="number">
                {#if !isDrained(node)}<button
                    class="small"
                    aria-label="{verb(node)} {nodeName(node)}"
                    onclick={() => ([chosen, force] = [node, false])}
                  >
                    {verb(node)}…
                  </button>{/if}
              </td>{/if}
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>

{#if chosen}
  <Confirm
    title="{verb(chosen)} {nodeName(chosen)}?"
    verb={verb(chosen)}
    act={() => drain(chosen!)}
    onclose={() => (chosen = undefined)}
  >
    {#if chosen.drain}
      <p>The node stays in the cluster, which then rebalances.</p>
    {:else}
      <p>
        This moves {count(chosen.shardsHeld ?? 0, 'replica')} off the node and then removes it from the cluster. A drain can
        be stopped only until it completes.
      </p>
      <label class="wrap">
        <input type="checkbox" bind:checked={force} /> Even if fewer nodes remain than the replication factor
      </label>
    {/if}
  </Confirm>
{/if}
