<!-- @component The differences between two files, and between their scripts. -->
<script lang="ts">
  import Diff from './Diff.svelte';
  import { type File, withLF } from './subject';

  const { before, after }: { before: File; after: File } = $props();
  const paths = $derived(Object.keys({ ...before.scripts, ...after.scripts }));
  const changed = $derived(paths.filter((path) => before.scripts?.[path] !== after.scripts?.[path]));
</script>

{#if before.source !== after.source || !changed.length}<Diff before={before.source} after={after.source} />{/if}
{#each changed as path (path)}
  <h3 class="pad wrap">Script <bdi>{path}</bdi></h3>
  <Diff before={withLF(before.scripts?.[path] ?? '')} after={withLF(after.scripts?.[path] ?? '')} />
{/each}
