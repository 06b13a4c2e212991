<!-- @component How far the subscriptions that feed an app, and its timers, have come. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { count, integer } from '../../lib/format';
  import { elapsed } from '../entity/features';
  import type { Stats } from './stats';

  const { subscriptions, timers }: Pick<Stats, 'subscriptions' | 'timers'> = $props();
  const tones: Record<string, string> = { current: 'good', stuck: 'bad' };
</script>

{#if subscriptions}
  <Panel title="Subscriptions">
    <Table stacked rows={subscriptions} key={(s) => s.name}>
      {#snippet head()}
        <th>Name</th><th>Stream</th><th>Feeds</th><th>State</th><th class="number">Lag</th>
        <th class="number">Dead letters</th>
      {/snippet}
      {#snippet row({ name, stream, event, source, state, lagSeconds = 0, reason, deadLettered })}
        <tr>
          <td class="wrap">{name}</td>
          <td class="wrap" data-label="Stream">{stream ?? '–'}</td>
          <td class="wrap" data-label="Feeds">{event ?? `source ${source}`}</td>
          <td class="wrap">
            <span class={['badge', tones[state] ?? 'warn']}>{state}</span>
            <bdi class="muted">{reason}</bdi>
          </td>
          <td class="number" data-label="Lag">{elapsed(lagSeconds)}</td>
          <td class="number" data-label="Dead letters">{integer(deadLettered)}</td>
        </tr>
      {/snippet}
    </Table>
  </Panel>
{/if}
{#if timers}
  <Panel title="Timers">
    <p class="pad">
      {integer(timers.due)} due.
      {#if timers.held}<span class="warn">Held: {timers.held}.</span>{/if}
      {#if timers.dropped}{count(timers.dropped, 'timer')} could not fire. The latest:
        <bdi>{timers.dropReason}</bdi>.{/if}
      {#if timers.unstarted}{count(timers.unstarted, 'event')} started no timer. The latest:
        <bdi>{timers.unstartedReason}</bdi>.{/if}
    </p>
  </Panel>
{/if}
