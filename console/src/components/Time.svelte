<script lang="ts">
  import { clock } from '../lib/format';

  const { at }: { at?: string } = $props();
</script>

{#if at}<time datetime={at} title={at}>{clock(at)}</time>{:else}–{/if}
