<script lang="ts">
  import { outcomeOf } from '../../lib/journal';
  import type { HistoryRecord } from '../../lib/messages';

  const { record }: { record: HistoryRecord } = $props();
  const { name, retryOf } = $derived(outcomeOf(record));
</script>

{#if name !== 'folded'}
  <span class={['badge', name === 'dead lettered' || name === 'failed' ? 'bad' : 'warn']}>{name}</span>
{:else if retryOf}
  <span class="badge good">retry applied</span>
{/if}
