<script lang="ts">
  import { words } from '../../lib/format';
  import type { HistoryRecord } from '../../lib/messages';

  const { record }: { record: HistoryRecord } = $props();
  const outcome = $derived(words(record.outcome, 'RECORD_OUTCOME_'));
</script>

{#if outcome !== 'folded'}<span class={['badge', outcome === 'dead lettered' ? 'bad' : 'warn']}>{outcome}</span>{/if}
