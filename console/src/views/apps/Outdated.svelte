<!-- @component Offers to merge a newer version's changes into a draft that was made from an earlier one. -->
<script lang="ts">
  import { applyPatch, structuredPatch } from 'diff';
  import Panel from '../../components/Panel.svelte';
  import Diff from './Diff.svelte';
  import type { Draft } from './draft.svelte';

  const { title, draft, live }: { title: string; draft: Draft; live: string } = $props();
  const { text, base } = $derived(draft.edit ?? { text: live, base: live });
  const merged = $derived.by(() => {
    const theirs = structuredPatch('', '', base, live, '', '', { context: 1, maxEditLength: 2000 });
    return theirs && applyPatch(text, theirs);
  });
</script>

<Panel {title}>
  {#snippet tools()}
    {#if merged}<button class="small" onclick={() => draft.set(merged, live)}>Merge into my text</button>{/if}
    <button class="small" onclick={() => draft.set(text, live)}>Keep my text</button>
  {/snippet}
  <p class="pad warn" role="alert">
    Your text was made from an earlier version, so applying it could undo these changes.
    {#if !merged}They are too close to yours to merge. Make them in your text, and then keep it.{/if}
  </p>
  <Diff before={base} after={live} />
</Panel>
