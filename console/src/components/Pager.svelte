<!-- @component Pages through a list by the token in the URL's "page" parameter. -->
<script lang="ts">
  import { SvelteMap } from 'svelte/reactivity';
  import { amend, go, param } from '../lib/router';

  const { next }: { next?: string } = $props();
  const page = $derived(param('page'));
  const previous = new SvelteMap<string, string>();

  function forward() {
    if (!next) return;
    previous.set(next, page);
    go(amend({ page: next }));
  }
</script>

<!-- A disabled button would lose the focus while the next page loads. -->
{#if page || next}
  <button
    class="small"
    data-repeats
    aria-disabled={!page}
    onclick={() => page && go(amend({ page: previous.get(page) }))}
  >
    {page && !previous.has(page) ? 'First page' : 'Previous'}
  </button>
  <button class="small" data-repeats aria-disabled={!next} onclick={forward}>Next</button>
{/if}
