<script lang="ts">
  import { hasCode, messageOf } from '../lib/api';

  interface Props {
    error: unknown;
    retry?: () => void;
    /** Scrolls to each new error, for an action that a key can start anywhere on the page. */
    reveal?: boolean;
  }
  const { error, retry, reveal }: Props = $props();
  const scroll = (box: Element) => void (reveal && error && box.scrollIntoView({ block: 'nearest' }));
  const denied = $derived(hasCode(error, 'permission_denied'));
</script>

{#if error}
  <div class={['notice row', denied ? 'warn' : 'bad']} role="alert" {@attach scroll}>
    <p class="grow">
      {#if denied}<strong>Permission denied:</strong>{/if}
      {messageOf(error)}
    </p>
    {#if retry && !denied}<button class="small" onclick={retry}>Try again</button>{/if}
  </div>
{/if}
