<script lang="ts">
  import { structuredPatch } from 'diff';
  import { count } from '../../lib/format';

  const { before, after }: { before: string; after: string } = $props();
  const maxLines = 1000;
  const patch = $derived(structuredPatch('', '', before, after, '', '', { context: 2, maxEditLength: 2 * maxLines }));
  const lines = $derived(patch?.hunks.flatMap((hunk) => [`@Line ${hunk.newStart}`, ...hunk.lines]) ?? []);
  const shown = $derived(lines.filter((line) => !line.startsWith('\\')).slice(0, maxLines));
</script>

<div class="mono">
  {#each shown as line, i (i)}
    {#if line[0] === '@'}
      <p class="place muted">{line.slice(1)}</p>
    {:else}
      <svelte:element this={{ '+': 'ins', '-': 'del' }[line[0]] ?? 'p'}>{line[0]} {line.slice(1)}</svelte:element>
    {/if}
  {:else}
    <p class="empty">{patch ? 'The files are equal.' : 'The files differ in too many lines to compare.'}</p>
  {/each}
</div>
{#if lines.length > maxLines}<p class="pad rule muted">And {count(lines.length - maxLines, 'more line')}.</p>{/if}

<style>
  div > :global(:not(.empty)) {
    display: block;
    padding: 1px 14px 1px calc(14px + 2ch);
    text-decoration: none;
    text-indent: -2ch;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  div > :global(:is(ins, del)) {
    background: color-mix(in srgb, currentcolor 7%, var(--panel));
    color: var(--good);
  }
  div > :global(del:is(del)) {
    color: var(--bad);
  }
  .place {
    background: var(--subtle);
  }
</style>
