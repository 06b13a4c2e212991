<!-- @component Warns of the writes whose outcome is unknown, and offers to repeat each. -->
<script lang="ts">
  import { shorten, shortType } from '../lib/format';
  import type { Unconfirmed, Write } from '../lib/unconfirmed.svelte';
  import Time from './Time.svelte';

  interface Props {
    unconfirmed: Unconfirmed;
    noun: 'call' | 'event';
    busy: boolean;
    send: (write: Write) => void;
  }
  const { unconfirmed, noun, busy, send }: Props = $props();
</script>

{#each unconfirmed.writes as write (write.id)}
  <div class="notice warn stack tight">
    <p>
      The {noun} <code>{shortType(write.name)} {shorten(write.json, 200)}</code> of
      <Time at={new Date(write.time).toISOString()} /> may have taken effect.
    </p>
    <p>Repeating it gets its result, and does not run it twice.</p>
    <div class="row">
      <button type="button" class="small" aria-disabled={busy} onclick={() => send(write)}>Repeat {noun}</button>
      <button type="button" class="small" onclick={() => unconfirmed.discard(write.id)}>Forget it</button>
    </div>
  </div>
{/each}
