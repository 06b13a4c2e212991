<!-- @component A table that scrolls sideways, and under its header beyond the height in --table-height. -->
<script lang="ts" generics="T">
  import type { Snippet } from 'svelte';

  interface Props {
    rows: T[];
    /** Identifies a row, so that focus stays with it when others arrive. Defaults to its index. */
    key?: (row: T) => unknown;
    empty?: string;
    /** On a phone, wraps each row instead of scrolling. A cell's data-label then stands in for its header. */
    stacked?: boolean;
    head: Snippet;
    row: Snippet<[T, number]>;
  }
  const { rows, key, empty, stacked, head, row }: Props = $props();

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
    <table class={{ stacked }}>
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
  @media (width < 600px) {
    .stacked,
    .stacked tbody {
      display: block;
    }
    .stacked thead {
      display: none;
    }
    .stacked :global(tr) {
      display: flex;
      flex-wrap: wrap;
      align-items: baseline;
      gap: 4px 14px;
      padding: 8px 14px;
    }
    .stacked :global(tr + tr) {
      border-top: 1px solid var(--line);
    }
    .stacked :global(tr > td) {
      max-width: 100%;
      padding: 0;
      border: 0;
    }
    .stacked :global(td[data-label]::before) {
      content: attr(data-label) ' ';
      color: var(--muted);
    }
  }
</style>
