<script lang="ts">
  import { actorKind, actorLink, splitActor } from '../../lib/actors';
  import { belongsToApps, entityKind, splitEntity } from '../../lib/apps';
  import { showKey } from '../../lib/keys';
  import { splitGrain } from '../../lib/kinds';
  import { may, mayReadGrains, maySendTo } from '../../lib/roles';
  import { amend, link, param } from '../../lib/router';
  import Send from './Send.svelte';
  import Timeline from './Timeline.svelte';

  const grain = param('name'); // the shell creates the view again for another name
  const { kind, key } = splitGrain(grain);
  const app = belongsToApps(kind) ? splitEntity(key).app : undefined;
  const sendsOnly = maySendTo(kind) && !mayReadGrains(kind, key);
  const tab = $derived(param('tab') || (sendsOnly ? 'event' : ''));
  const tabs = {
    ...(!sendsOnly && { '': 'Timeline' }),
    ...(maySendTo(kind) && { event: 'Send an event' }),
    ...(!sendsOnly && { query: 'Query' }),
  };
</script>

<h1><a href={link('grains', { kind, app })}>{kind}</a><span class="muted">/</span><bdi>{showKey(key)}</bdi></h1>
<nav class="tabs" aria-label="Grain">
  {#each Object.entries(tabs) as [name, title] (name)}
    <a href={amend({ tab: name, type: '' })} aria-current={name === tab}>{title}</a>
  {/each}
  {#if may('read', `app/${app}`)}
    {#if kind === entityKind}<a href={link('entity', splitEntity(key))}>Entity page</a>{/if}
    {#if kind === actorKind}<a href={actorLink(splitActor(key))}>Actor page</a>{/if}
  {/if}
</nav>
{#if tab === 'event' || tab === 'query'}
  {#key tab}<Send {grain} {kind} isQuery={tab === 'query'} />{/key}
{:else}
  <Timeline {grain} />
{/if}
