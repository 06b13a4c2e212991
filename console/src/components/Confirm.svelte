<!-- @component A modal dialog that runs an action, and stays open if that fails. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { Action } from '../lib/resource.svelte';
  import Problem from './Problem.svelte';

  interface Props {
    title: string;
    verb: string;
    act: () => Promise<unknown>;
    onclose: () => void;
    children: Snippet;
  }
  const { title, verb, act, onclose, children }: Props = $props();
  const action = new Action();
  let dialog: HTMLDialogElement;

  $effect(() => dialog.showModal());
</script>

<dialog aria-label={title} bind:this={dialog} {onclose}>
  <div class="stack">
    <h2>{title}</h2>
    {@render children()}
    <Problem error={action.error} />
    <div class="row">
      <button onclick={() => dialog.close()}>Cancel</button>
      <button class="danger" onclick={() => action.run(() => act().then(() => dialog?.close()))}>
        {verb}{action.busy ? '…' : ''}
      </button>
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
  h2 {
    font-size: 15px;
  }
  .row {
    justify-content: end;
    gap: 8px;
  }
</style>
