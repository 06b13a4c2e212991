<!-- @component Shows a resource, or its loading or error state. A value that could not be refreshed stays visible. -->
<script lang="ts" generics="T">
  import type { Snippet } from 'svelte';
  import { hasCode } from '../lib/api';
  import type { Resource } from '../lib/resource.svelte';
  import Problem from './Problem.svelte';

  const { from, children }: { from: Resource<T>; children: Snippet<[Exclude<T, undefined>]> } = $props();
  const loaded = $derived(from.value !== undefined);
</script>

<!-- The shell reports a lost connection once for the whole page. -->
{#if from.error && !(loaded && hasCode(from.error, 'disconnected'))}
  <div class="pad"><Problem error={from.error} retry={from.reload} /></div>
{/if}
{#if loaded}
  {@render children(from.value as Exclude<T, undefined>)}
{:else if !from.error}
  <p class="empty" role="status">Loading…</p>
{/if}
