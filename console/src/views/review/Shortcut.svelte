<!-- @component A button that shows its key. The queue handles the key itself. -->
<script lang="ts">
  import type { HTMLButtonAttributes } from 'svelte/elements';

  const { key, children, ...rest }: { key: string } & HTMLButtonAttributes = $props();
</script>

<button aria-keyshortcuts={key} {...rest}>
  {@render children?.()} <kbd aria-hidden="true">{key.toUpperCase()}</kbd>
</button>

<style>
  kbd {
    margin-left: 2px;
    padding: 0 5px;
    border: 1px solid var(--edge);
    border-radius: 4px;
    color: var(--muted);
    font: 11px var(--mono);
  }
  @media (width < 1000px) {
    kbd {
      display: none;
    }
  }
</style>
