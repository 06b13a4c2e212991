<!-- @component Why a grain's turn failed or was rejected. For an actor, it links to the lines of the script. -->
<script lang="ts">
  import ScriptText from '../../components/ScriptText.svelte';
  import { actorKind, splitActor } from '../../lib/actors';
  import { splitGrain } from '../../lib/kinds';

  const { grain, text }: { grain: string; text: string } = $props();
  const { kind, key } = $derived(splitGrain(grain));
</script>

{#if kind === actorKind}<ScriptText app={splitActor(key).app} {text} />{:else}<bdi>{text}</bdi>{/if}
