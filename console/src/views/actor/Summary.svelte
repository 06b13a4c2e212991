<!-- @component The types of an app's actors, with their methods and failures. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import ScriptText from '../../components/ScriptText.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { actorLink, type ActorSpec, type Failure, signature } from '../../lib/actors';
  import type { App } from '../../lib/apps';
  import { count, integer, shorten } from '../../lib/format';
  import { showKey } from '../../lib/keys';
  import { link } from '../../lib/router';
  import { elapsed } from '../entity/features';

  const { app, actors }: { app: App; actors: ActorSpec[] } = $props();
</script>

{#snippet failure(title: string, actor: string, { time, key, method, reason }: Failure)}
  <p class="prose">
    {title} at <Time at={time} />, in <code>{method}</code> of
    <a href={actorLink({ app: app.name, actor, key })}><bdi>{showKey(key)}</bdi></a>:
    <span class="mono"><ScriptText app={app.name} text={reason} /></span>
  </p>
{/snippet}

<Panel title="Actors">
  {#snippet tools()}
    {#if app.scriptsVersion !== app.active?.number}
      <span class="badge warn">the scripts of version {app.scriptsVersion} run</span>
    {/if}
    <a href={link('tail', { stream: `app.actors/${app.name}` })}>Messages</a>
    <a href={link('dead-letters', { app: app.name })}>Dead letters</a>
  {/snippet}
  <Table stacked rows={actors} key={(actor) => actor.name}>
    {#snippet head()}<th>Actor</th><th>Methods</th><th>Default state</th><th>Failures</th>{/snippet}
    {#snippet row({ name, methods = [], events = [], state = [], ttlMicros })}
      {const status = $derived(app.actors?.find((actor) => actor.name === name))}
      <tr>
        <td class="wrap">
          <a href={link('app', { name: app.name, tab: 'actors', actor: name })}>{name}</a>
          {#if ttlMicros}<p class="muted">deleted after {elapsed(Number(ttlMicros) / 1e6)} idle</p>{/if}
        </td>
        <td class="wrap mono" data-label="Methods">
          {#each methods as method (method.name)}<p>{signature(method)}</p>{/each}
          {#each events as event (event.name)}
            <p>on_{event.name} <span class="muted">by {event.keyField}</span></p>
          {/each}
          {#if !methods.length && !events.length}–{/if}
        </td>
        <td class="wrap mono" data-label="Default state">
          {#each state as member (member.name)}<p>{member.name}: {shorten(member.json, 80)}</p>{:else}–{/each}
        </td>
        <td class="wrap" data-label="Failures">
          <span class={['badge', status?.failures ? 'bad' : 'good']}>{integer(status?.failures)}</span>
          {#if status?.lastFailure}{@render failure('The latest was', name, status.lastFailure)}{/if}
          {#if status?.lastRunaway}{@render failure('An endless chain was stopped', name, status.lastRunaway)}{/if}
          {#if status?.rejections && status.lastRejection}
            <p>{count(status.rejections, 'rejection')} reached nobody.</p>
            {@render failure('The latest was', name, status.lastRejection)}
          {/if}
          {#if status?.droppedResults}
            <p>{count(status.droppedResults, 'result')} arrived after a deletion or timeout.</p>
          {/if}
        </td>
      </tr>
    {/snippet}
  </Table>
  {#if app.actorsIncomplete}<p class="pad rule warn">The counts may be too low, because a shard is unavailable.</p>{/if}
</Panel>

<style>
  td {
    vertical-align: top;
  }
</style>
