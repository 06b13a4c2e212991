<!-- @component Offers to merge a newer version's changes into a draft that was made from an earlier one. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Authorship from './Authorship.svelte';
  import Diff from './Diff.svelte';
  import type { Edit } from './draft.svelte';
  import { isConflict, merge, resolve, type Side } from './merge';
  import type { Revision } from './subject';

  interface Props {
    newest: Revision;
    /** That of a script, or empty for the file. */
    path: string;
    edit: Edit;
    live: string;
    /** Takes the text that replaces the live one. */
    onresolved: (text: string) => void;
  }
  const { newest, path, edit, live, onresolved }: Props = $props();
  const name = $props.id();
  const parts = $derived(merge(edit.text, edit.base, live));
  const sides = $state<Record<string, Side>>({});
  const merged = $derived(resolve(parts, sides));
</script>

<Panel title="Version {newest.version} {path ? `changed ${path}` : 'was applied'} after you began">
  {#snippet tools()}
    <button
      class="small primary"
      aria-disabled={merged === undefined}
      onclick={() => merged !== undefined && onresolved(merged)}
    >
      Merge into my text
    </button>
    <button class="small" onclick={() => onresolved(edit.text)}>Keep my text</button>
  {/snippet}
  <div class="pad stack tight">
    <p class="warn" role="alert">
      Your text was made from an earlier version, so keeping it would undo these changes.
      {#if merged === undefined}Some conflict with yours. To merge, choose the lines to keep below.{/if}
    </p>
    <Authorship {...newest} />
  </div>
  <Diff before={edit.base} after={live} />
  {#each parts.filter(isConflict) as { id, line, mine, theirs }, i (id)}
    {#snippet choice(side: Side, title: string, lines?: string[])}
      <div>
        <label>
          <input type="radio" name="{name}-{i}" checked={sides[id] === side} onchange={() => (sides[id] = side)} />
          {title}
        </label>
        {#if lines}<pre class="notice">{lines.length ? lines.join('\n') : '(no lines)'}</pre>{/if}
      </div>
    {/snippet}
    <div class="pad rule stack tight" role="radiogroup" aria-label="Conflict at line {line}">
      <p class="bad"><strong>Conflict at line {line}</strong></p>
      <div class="split">
        {@render choice('mine', 'Mine', mine)}
        {@render choice('theirs', 'Theirs', theirs)}
      </div>
      {@render choice('both', 'Both, with theirs first')}
    </div>
  {/each}
</Panel>
