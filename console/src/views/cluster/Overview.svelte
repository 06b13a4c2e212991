<script lang="ts">
  import Chart from '../../components/Chart.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { call } from '../../lib/api';
  import { type Cluster, grade, nodeName } from '../../lib/cluster.svelte';
  import { count, integer, latency, rate, sentence } from '../../lib/format';
  import type { Paged, Shard, ShardLoad } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { param } from '../../lib/router';
  import HeatMap from './HeatMap.svelte';
  import HotGrains from './HotGrains.svelte';
  import Moves from './Moves.svelte';
  import Nodes from './Nodes.svelte';
  import Warnings from './Warnings.svelte';

  const { cluster }: { cluster: Cluster } = $props();
  const pageToken = $derived(param('page'));
  const shards = new Resource(
    (signal) => call<Paged & { shards?: Shard[] }>('ClusterService/ListShards', { pageSize: 256, pageToken }, signal),
    { every: 2 },
  );
  const latest = $derived(Object.values(cluster.samples.at(-1)?.work ?? {}));

  const charts = [
    { title: 'Events per second', format: rate, top: 1, pick: (work: ShardLoad) => work.eventsPerSecond ?? 0 },
    {
      title: 'Commit latency, p99',
      format: latency,
      top: 0.001,
      pick: (work: ShardLoad) => work.commitP99Seconds ?? 0,
    },
  ];
</script>

<h1>Cluster</h1>
<Panel title="Health">
  {#snippet tools()}
    {const status = $derived(cluster.status.value)}
    {#if status}<span class="muted">{status.clusterName}, as seen by {cluster.name(status.nodeId)}</span>{/if}
  {/snippet}
  <Load from={cluster.status}>
    {#snippet children(status)}
      <div class="pad stack">
        <p class={['notice', grade(status).tone]} role="status">
          {sentence(status.sentence)}
        </p>
        <dl class="stats">
          <div>
            <dt>Nodes up</dt>
            <dd>{integer(status.nodesUp)} <small>of {integer(status.nodes)}</small></dd>
          </div>
          <div>
            <dt>Shards with a leader</dt>
            <dd class={{ bad: status.shardsLed !== status.shards }}>
              {integer(status.shardsLed)} <small>of {integer(status.shards)}</small>
            </dd>
          </div>
          <div>
            <dt>Under-replicated</dt>
            <dd class={{ warn: status.shardsUnderReplicated }}>{integer(status.shardsUnderReplicated)}</dd>
          </div>
          <div>
            <dt>Fault tolerance</dt>
            <dd>{count(status.failuresSurvived ?? 0, 'node')}</dd>
          </div>
          <div>
            <dt>Events per second</dt>
            <dd>{rate(latest.reduce((sum, work) => sum + (work?.eventsPerSecond ?? 0), 0))}</dd>
          </div>
          <div>
            <dt>Worst commit p99</dt>
            <dd>{latency(Math.max(0, ...latest.map((work) => work?.commitP99Seconds ?? 0)))}</dd>
          </div>
        </dl>
      </div>
    {/snippet}
  </Load>
</Panel>
{#if cluster.status.value?.warnings}<Warnings warnings={cluster.status.value.warnings} />{/if}

<div class="split level">
  {#each charts as { title, format, top, pick } (title)}
    <Panel {title}>
      <Load from={cluster.nodes}>
        {#snippet children(nodes)}
          <Chart
            label="{title} of each node since the console was opened"
            x={cluster.samples.map((sample) => sample.time)}
            series={nodes.map((node) => ({
              label: nodeName(node),
              values: cluster.samples.map(({ work }) => (work[node.id] ? pick(work[node.id]!) : null)),
            }))}
            span={60}
            {top}
            height={130}
            {format}
          />
        {/snippet}
      </Load>
    </Panel>
  {/each}
</div>

<Nodes {cluster} />
<div class="split">
  <div class="stack"><HeatMap {cluster} {shards} /><Moves {cluster} shards={shards.value?.shards ?? []} /></div>
  <HotGrains {cluster} />
</div>
