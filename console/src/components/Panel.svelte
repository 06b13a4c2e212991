<script lang="ts">
  import type { Snippet } from 'svelte';

  const { title, tools, children }: { title: string; tools?: Snippet; children: Snippet } = $props();
</script>

<section aria-label={title}>
  <div class="row head">
    <h2>{title}</h2>
    {#if tools}<div class="row">{@render tools()}</div>{/if}
  </div>
  {@render children()}
</section>

<style>
  section {
    min-width: 0;
    overflow: clip;
    border: 1px solid var(--line);
    border-radius: 8px;
    background: var(--panel);
  }
  .head {
    justify-content: space-between;
    min-height: 40px;
    padding: 6px 14px;
    border-bottom: 1px solid var(--line);
  }
  .head .row {
    gap: 6px 8px;
  }
</style>
