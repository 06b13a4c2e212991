<script lang="ts">
  import { hasCode, messageOf } from '../lib/api';

  const { error, retry }: { error: unknown; retry?: () => void } = $props();
  const denied = $derived(hasCode(error, 'permission_denied'));
</script>

{#if error}
  <div class={['notice row', denied ? 'warn' : 'bad']} role="alert">
    <p class="grow">
      {#if denied}<strong>Permission denied:</strong>{/if}
      {messageOf(error)}
    </p>
    {#if retry && !denied}<button class="small" onclick={retry}>Try again</button>{/if}
  </div>
{/if}
