<!-- @component Who applied a version, when and why. -->
<script lang="ts">
  import Person from '../../components/Person.svelte';
  import Time from '../../components/Time.svelte';
  import type { Origin } from './subject';

  const { version, time, author, authorName, message }: Origin = $props();
</script>

{#if time}
  <p class="muted wrap">
    Version {version} was applied at <Time at={time} />
    {#if author}by <Person principal={author} name={authorName} />{/if}
    {#if message}with the message “<bdi>{message}</bdi>”{/if}
  </p>
{/if}
