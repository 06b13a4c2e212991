<!-- @component The name of a stream or topic, with a link to its live feed if the user may read that. -->
<script lang="ts">
  import { mayReadStream } from '../lib/roles';
  import { link } from '../lib/router';

  const { name, text = name }: { name: string; text?: string } = $props();
</script>

{#if mayReadStream(name)}<a href={link('tail', { stream: name })} title={name}>{text}</a>{:else}{text}{/if}
