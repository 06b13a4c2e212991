<!-- @component A modal dialog that runs an action, and stays open if that fails. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { hasCode } from '../lib/api';
  import { Action } from '../lib/resource.svelte';
  import Problem from './Problem.svelte';

  interface Props {
    title: string;
    verb: string;
    /** Runs before `act`, and must change nothing. Cancel, Escape and leaving the page abort it. */
    prepare?: (signal: AbortSignal) => Promise<unknown>;
    /** Sends the write. That cannot be withdrawn, so the dialog stays open until it has a result. */
    act: () => Promise<unknown>;
    onclose: () => void;
    children: Snippet;
  }
  const { title, verb, prepare, act, onclose, children }: Props = $props();
  const action = new Action();
  const cancelled = new AbortController();
  let dialog: HTMLDialogElement;
  let sending = $state(false);
  /** A write has failed in a way that does not show whether it took effect. */
  let inDoubt = $state(false);

  $effect(() => dialog.showModal());
  $effect(() => () => cancelled.abort());

  async function confirm() {
    await prepare?.(cancelled.signal);
    if (cancelled.signal.aborted) return;
    sending = true;
    try {
      await act();
    } catch (error) {
      inDoubt ||= ['disconnected', 'deadline_exceeded', 'unavailable'].some((code) => hasCode(error, code));
      throw error;
    } finally {
      sending = false;
    }
    dialog?.close();
  }

  function onkeydown(event: KeyboardEvent) {
    const isText = (event.target as Element).matches('input:not([type=checkbox], [type=radio], [type=file])');
    if (event.key === 'Enter' && isText && !event.isComposing) void action.run(confirm);
  }

  function cancel(event: Event) {
    event.preventDefault();
    if (sending) return;
    cancelled.abort();
    dialog.close();
  }
</script>

<!-- A browser lets a page refuse only the first Escape, so the dialog opens again after a second one. -->
<dialog
  aria-label={title}
  bind:this={dialog}
  oncancel={cancel}
  {onkeydown}
  onclose={() => (sending ? dialog.showModal() : onclose())}
>
  <div class="stack">
    <h2>{title}</h2>
    <fieldset class="stack" disabled={action.busy}>{@render children()}</fieldset>
    <Problem error={action.error} />
    {#if sending}
      <p class="muted" aria-live="polite">The request was sent, and can no longer be cancelled.</p>
    {:else if inDoubt}
      <p class="warn">The request may have taken effect. Closing this dialog does not undo it.</p>
    {/if}
    <div class="row">
      <button disabled={sending} onclick={cancel}>{inDoubt ? 'Close' : 'Cancel'}</button>
      <button class="danger" onclick={() => action.run(confirm)}>{verb}{action.busy ? '…' : ''}</button>
    </div>
  </div>
</dialog>

<style>
  dialog {
    width: 440px;
    padding: 20px;
    border: 1px solid var(--edge);
    border-radius: 10px;
    background: var(--panel);
    color: var(--text);
    overflow-wrap: anywhere;
  }
  dialog::backdrop {
    background: #0007;
  }
  fieldset {
    margin: 0;
    padding: 0;
    border: 0;
  }
  h2 {
    font-size: 15px;
  }
  .row {
    justify-content: end;
    gap: 8px;
  }
</style>
