import { ApiError, call } from './api';
import type { ClusterStatus, Int64, Node, ShardLoad } from './messages';
import { Resource } from './resource.svelte';
import { may } from './roles';
import { session } from './session.svelte';

const windowSeconds = 300;

export const isUp = (node: Node) => node.status === 'NODE_STATUS_UP';
export const nodeName = (node: Pick<Node, 'id' | 'name'>) => node.name || `node ${node.id}`;

/** Grades a status. The API's health does not tell an outage from a lost replica, and ignores warnings. */
export function grade({ health, shards = 0, shardsLed = 0, shardsUnavailable, warnings = [] }: ClusterStatus) {
  const quorumLost = warnings.some(({ condition }) => condition === 'quorum_lost');
  if (quorumLost || shardsUnavailable || shardsLed < shards) return { tone: 'bad', text: 'shards unavailable' };
  if (health !== 'CLUSTER_HEALTH_HEALTHY') return { tone: 'warn', text: 'degraded' };
  return warnings.length ? { tone: 'warn', text: 'needs attention' } : { tone: 'good', text: 'healthy' };
}

/** Polls the cluster for as long as the console is open. Nodes keep no history, so this is where the charts' is. */
export class Cluster {
  samples = $state.raw<{ time: number; work: Record<Int64, ShardLoad | undefined> }[]>([]);

  status = new Resource(
    async (signal) => {
      // The node would audit a denial for every page load.
      if (!may('monitor')) throw new ApiError('permission_denied', `${session.principal} lacks the role monitor`);
      return call<ClusterStatus>('ClusterService/Status', {}, signal);
    },
    { every: 2 },
  );

  /** Any role may list the nodes, so this also tells whether the console is connected. */
  nodes = new Resource(
    async (signal) => {
      const { nodes = [] } = await call<{ nodes?: Node[] }>('ClusterService/ListNodes', {}, signal, 10);
      this.#sample(nodes);
      return nodes.sort((a, b) => nodeName(a).localeCompare(nodeName(b), 'en', { numeric: true }));
    },
    { every: 2 },
  );

  name = (id: Int64) => nodeName(this.nodes.value?.find((node) => node.id === id) ?? { id });

  #sample(nodes: Node[]) {
    const time = Date.now() / 1000;
    const kept = this.samples.filter((sample) => sample.time > time - windowSeconds);
    const gap = kept.length && time - kept.at(-1)!.time > 15 ? [{ time: time - 1, work: {} }] : [];
    const work = Object.fromEntries(nodes.filter(isUp).map((node) => [node.id, node.load && (node.load.work ?? {})]));
    this.samples = [...kept, ...gap, { time, work }];
  }
}
