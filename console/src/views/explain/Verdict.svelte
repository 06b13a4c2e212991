<!-- @component Marks a decision as fraud or genuine, or dismisses its case. -->
<script lang="ts">
  import Problem from '../../components/Problem.svelte';
  import { Action } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { appOf, canDismiss, type Details, type Mark, markCase } from '../review/cases';
  import MarkAndBlock from '../review/MarkAndBlock.svelte';
  import { Note } from '../review/note.svelte';

  const { details, onmark }: { details: Details; onmark: () => void } = $props();
  const { name, source, event, id } = $derived(details.case);
  const marking = new Action();
  const note = new Note(() => name);
  let blocking = $state(false);
  let announcement = $state('');

  async function send(as: Mark) {
    await markCase({ decision: { app: appOf(source), event, id } }, as, name ? note.text : '');
    note.text = '';
    announcement = `Marked ${id} as ${as}.`;
    onmark();
  }

  const mark = (as: Mark) => marking.run(() => send(as));
</script>

{#if name || details.label}
  <div class="row">
    <button class="bad" aria-disabled={marking.busy} onclick={() => mark('fraud')}>Mark as fraud</button>
    {#if details.keys && may('analyst', source)}
      <button class="bad" onclick={() => (blocking = true)}>Fraud and block…</button>
    {/if}
    <button class="good" aria-disabled={marking.busy} onclick={() => mark('genuine')}>Mark as genuine</button>
    {#if name && canDismiss(details.case)}
      <button aria-disabled={marking.busy} onclick={() => mark('dismissed')}>Dismiss</button>
    {/if}
    {#if name}
      <input class="grow" aria-label="Note" placeholder="Note (optional)" maxlength="2000" bind:value={note.text} />
    {/if}
  </div>
  <p class="hidden" role="status">{announcement}</p>
  <Problem error={marking.error} />
  {#if blocking}<MarkAndBlock {details} mark={() => send('fraud')} onclose={() => (blocking = false)} />{/if}
{:else}
  <p class="notice muted">
    To mark this decision, the app needs a label: <span class="mono">{`labels: {fraud: {of: ${event}}}`}</span>
  </p>
{/if}
