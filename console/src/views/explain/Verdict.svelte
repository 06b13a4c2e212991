<!-- @component Marks a decision as fraud or genuine, or dismisses its case. -->
<script lang="ts">
  import Problem from '../../components/Problem.svelte';
  import { Action } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { canDismiss, type Case, type Details, type Mark } from '../review/cases';
  import MarkAndBlock from '../review/MarkAndBlock.svelte';
  import { Note } from '../review/note.svelte';
  import { Verdicts } from '../review/verdicts.svelte';

  const { details, onmark }: { details: Details; onmark: () => void } = $props();
  const { name, source, event } = $derived(details.case);
  const marking = new Action();
  const verdicts = new Verdicts(() => details.case);
  const note = new Note(() => name);
  let blocking = $state.raw<Details>();
  let announcement = $state('');

  async function send(seen: Case, as: Mark) {
    await verdicts.give(seen, as, seen.name ? note.text : '').finally(onmark);
    note.set(seen.name, '');
    announcement = `Marked ${seen.id} as ${as}.`;
  }

  const mark = (as: Mark) => marking.run(() => send(verdicts.seen!, as));
</script>

{#if name || details.label}
  <div class="row">
    <button class="bad" aria-disabled={marking.busy} onclick={() => mark('fraud')}>Mark as fraud</button>
    {#if details.keys && may('analyst', source)}
      <button class="bad" onclick={() => (blocking = { ...details, case: verdicts.seen! })}>Fraud and block…</button>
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
  {#if verdicts.news}<p class="notice warn" role="status">{verdicts.news}</p>{/if}
  {#if blocking}
    <MarkAndBlock details={blocking} mark={(c) => send(c, 'fraud')} onclose={() => (blocking = undefined)} />
  {/if}
{:else}
  <p class="notice muted">
    To mark this decision, the app needs a label: <span class="mono">{`labels: {fraud: {of: ${event}}}`}</span>
  </p>
{/if}
