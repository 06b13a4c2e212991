<!-- @component The text of an error, in which each FILE.star:LINE links to that line for a user who may read it. -->
<script lang="ts">
  import { may } from '../lib/roles';
  import { link } from '../lib/router';

  const { app, text }: { app: string; text: string } = $props();
  /** The places have odd indexes. */
  const parts = $derived(may('read', `app/${app}`) ? text.split(/(?<![^\s"'(])([^\s"'(]+\.star:\d+)/) : [text]);

  function lineLink(place: string) {
    const colon = place.lastIndexOf(':');
    return link('app', { name: app, tab: 'actors', script: place.slice(0, colon), line: place.slice(colon + 1) });
  }
</script>

<bdi class="prose">
  {#each parts as part, i (i)}{#if i % 2}<a href={lineLink(part)}>{part}</a>{:else}{part}{/if}{/each}
</bdi>
