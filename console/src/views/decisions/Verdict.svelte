<script lang="ts">
  import type { Alert } from '../../lib/messages';

  const { alert }: { alert: Alert } = $props();
  const declined = $derived(alert.decision?.outcome === 'OUTCOME_DECLINE');
</script>

<span class={['badge', declined ? 'bad' : 'warn']}>{declined ? 'decline' : 'review'}</span>
{#if alert.decision?.degraded}<span class="badge">degraded</span>{/if}
