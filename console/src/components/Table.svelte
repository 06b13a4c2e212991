<!-- @component A table that scrolls sideways, and under its header beyond the height in --table-height. -->
<script lang="ts" generics="T">
  import type { Snippet } from 'svelte';

  interface Props {
    rows: T[];
    /** Identifies a row, so that focus stays with it when others arrive. Defaults to its index. */
    key?: (row: T) => unknown;
    empty?: string;
    head: Snippet;
    row: Snippet<[T, number]>;
  }
  const { rows, key, empty, head, row }: Props = $props();

  function focusableIfScrolling(box: HTMLElement) {
    const observer = new ResizeObserver(() =>
      box.scrollWidth > box.clientWidth || box.scrollHeight > box.clientHeight
        ? box.setAttribute('tabindex', '0')
        : box.removeAttribute('tabindex'),
    );
    for (const element of [box, box.firstElementChild!]) observer.observe(element);
    return () => observer.disconnect();
  }
</script>

{#if rows.length}
  <div class="scroll" {@attach focusableIfScrolling}>
    <table>
      <thead><tr>{@render head()}</tr></thead>
      <tbody>
        {#each rows as item, i (key ? key(item) : i)}{@render row(item, i)}{/each}
      </tbody>
    </table>
  </div>
{:else}
  <p class="empty">{empty}</p>
{/if}

<style>
  div {
    max-height: var(--table-height);
    outline-offset: -2px;
  }
  thead {
    position: sticky;
    z-index: 1;
    top: 0;
    background: var(--panel);
    box-shadow: 0 1px var(--line);
  }
</style>
