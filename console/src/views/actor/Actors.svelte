<!-- @component Finds the actors of an app, and shows their scripts. -->
<script lang="ts">
  import Listing from '../../components/Listing.svelte';
  import Panel from '../../components/Panel.svelte';
  import { actorKind, actorLink, type ActorSpec } from '../../lib/actors';
  import { link, param } from '../../lib/router';
  import { scriptsOf } from '../apps/scripts';
  import Keys from '../grain/Keys.svelte';

  const { app, actors, readable }: { app: string; actors: ActorSpec[]; readable: boolean } = $props();
  const scriptsOfActor = (name: string) => scriptsOf({ actors: actors.filter((a) => a.name === name) }) ?? {};
  const linked = $derived(param('script'));
  const owner = $derived(actors.find(({ name }) => Object.hasOwn(scriptsOfActor(name), linked)));
  const actor = $derived(param('actor') || (owner ?? actors[0]).name);
</script>

{#if readable && linked && !owner}
  <p class="notice warn">
    The active version has no script <code>{linked}</code>. Earlier scripts are under
    <a href={link('app', { name: app, tab: 'versions' })}>Versions</a>.
  </p>
{/if}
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
{#if readable}
  {#each Object.entries(scriptsOfActor(actor)) as [path, text] (path)}
    <Panel title="Script {path}"><Listing {text} marked={path === linked ? Number(param('line')) : undefined} /></Panel>
  {/each}
{/if}
