<!-- @component Finds the actors of an app, and shows their script. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import { actorKind, actorLink, type ActorSpec } from '../../lib/actors';
  import { param } from '../../lib/router';
  import Keys from '../grain/Keys.svelte';

  const { app, actors, readable }: { app: string; actors: ActorSpec[]; readable: boolean } = $props();
  const actor = $derived(param('actor') || actors[0].name);
  const declared = $derived(actors.find(({ name }) => name === actor));
</script>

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
{#if declared?.file}<Panel title="Script {declared.file}"><pre class="pad">{declared.script}</pre></Panel>{/if}
