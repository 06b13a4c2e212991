<!-- @component Finds the actors of an app, and shows their scripts, or only the one that a link names. -->
<script lang="ts">
  import Listing from '../../components/Listing.svelte';
  import Panel from '../../components/Panel.svelte';
  import { actorKind, actorLink, type ActorSpec } from '../../lib/actors';
  import { link, param } from '../../lib/router';
  import { scriptsOf } from '../apps/scripts';
  import Keys from '../grain/Keys.svelte';

  const { app, actors, readable }: { app: string; actors: ActorSpec[]; readable: boolean } = $props();
  const actor = $derived(param('actor') || actors[0].name);
  const own = $derived(readable ? scriptsOf({ actors: actors.filter(({ name }) => name === actor) }) : undefined);
  const linked = $derived(readable && param('script'));
  const linkedText = $derived(Object.entries(scriptsOf({ actors })!).find(([path]) => path === linked)?.[1]);
</script>

{#if linkedText !== undefined}
  <p class="muted">
    This is the active version's script. If it has changed since the error, find that one under
    <a href={link('app', { name: app, tab: 'versions' })}>Versions</a>.
  </p>
  <Panel title="Script {linked}"><Listing text={linkedText} marked={Number(param('line'))} /></Panel>
{:else if linked}
  <p class="notice warn">
    The active version has no script <code>{linked}</code>. Earlier scripts are under
    <a href={link('app', { name: app, tab: 'versions' })}>Versions</a>.
  </p>
{:else}
  <Keys
    label="Actor"
    name={actor}
    names={actors.map(({ name }) => name)}
    kind={actorKind}
    prefix="{app}/{actor}/"
    placeholder={readable ? 'Key, or its start' : 'Key'}
    empty="No such key has had a call. Open it to make the first."
    listed={readable}
    href={(key) => actorLink({ app, actor, key })}
  />
  {#each Object.entries(own ?? {}) as [path, text] (path)}
    <Panel title="Script {path}"><Listing {text} /></Panel>
  {/each}
{/if}
