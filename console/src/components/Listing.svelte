<!-- @component A file with line numbers. It scrolls to the marked line. -->
<script lang="ts">
  const { text, marked }: { text: string; marked?: number } = $props();
  const lines = $derived(text.replace(/\r?\n$/, '').split(/\r?\n/));
  const reveal = (line: HTMLElement) => line.scrollIntoView({ block: 'center' });
</script>

<ol class="mono">
  {#each lines as line, i (i)}
    {#if i + 1 === marked}<li aria-current="location" {@attach reveal}>{line}</li>{:else}<li>{line}</li>{/if}
  {/each}
</ol>

<style>
  ol {
    margin: 0;
    padding: 12px 14px 12px 7ch;
  }
  li {
    padding-left: 1ch;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  li::marker {
    content: counter(list-item) ' ';
    color: var(--muted);
  }
  li[aria-current] {
    background: var(--selected);
    box-shadow: inset 2px 0 var(--accent);
  }
</style>
