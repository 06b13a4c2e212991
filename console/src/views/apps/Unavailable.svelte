<script lang="ts">
  import type { Stats } from './stats';

  const { stats }: { stats?: Stats } = $props();
</script>

{#if stats?.unavailable}
  <p class="notice warn">These figures lack {stats.unavailable.join(', ')}, which could not be read in time.</p>
{/if}
