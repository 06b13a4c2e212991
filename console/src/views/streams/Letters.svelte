<!-- @component A page of dead letters. No row moves while the pointer is on it, so a click cannot hit a neighbour. -->
<script lang="ts">
  import { untrack } from 'svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { shortType } from '../../lib/format';
  import { splitGrain } from '../../lib/kinds';
  import { mayOnGrains } from '../../lib/roles';
  import Reason from '../grain/Reason.svelte';
  import { type Letter, letterId } from './letters';

  interface Props {
    letters: Letter[];
    isResolved: (letter: Letter) => boolean;
    busy: boolean;
    onretry: (letter: Letter) => void;
    ondrop: (letter: Letter) => void;
  }
  const { letters, isResolved, busy, onretry, ondrop }: Props = $props();

  let pointing = $state(false);
  let rows = $state.raw<Letter[]>([]);
  $effect.pre(() => {
    const held = pointing ? untrack(() => rows) : [];
    rows = [...new Map([...held, ...letters].map((letter) => [letterId(letter), letter])).values()];
  });
</script>

<div role="presentation" onpointerenter={() => (pointing = true)} onpointerleave={() => (pointing = false)}>
  <Table stacked {rows} key={letterId} empty="No open dead letters.">
    {#snippet head()}
      <th>Time</th><th>Grain</th><th>Event</th><th>Reason</th><th><span class="hidden">Actions</span></th>
    {/snippet}
    {#snippet row(letter)}
      {const { grain, seq, reason = '' } = $derived(letter)}
      {const { kind, key } = $derived(splitGrain(grain))}
      <tr>
        <td class="muted"><Time at={letter.time} /></td>
        <td class="wrap"><GrainLink name={grain} /></td>
        <td><GrainLink name={grain} {seq} text="{seq}: {shortType(letter.type)}" /></td>
        <td class="wrap reason"><Reason {grain} text={reason} /></td>
        <td>
          <div class="actions">
            {#if isResolved(letter)}
              <span class="badge muted">resolved</span>
            {:else if mayOnGrains('admin', kind, key)}
              <button
                class="small"
                aria-label="Retry event {seq} of {grain}"
                aria-disabled={busy}
                onclick={() => onretry(letter)}
              >
                Retry
              </button>
              <button class="small" aria-label="Drop event {seq} of {grain}" onclick={() => ondrop(letter)}>
                Drop…
              </button>
            {/if}
          </div>
        </td>
      </tr>
    {/snippet}
  </Table>
</div>

<style>
  td.reason {
    min-width: 240px;
  }
  .actions {
    display: flex;
    align-items: center;
    justify-content: end;
    gap: 4px;
    min-width: 120px;
    min-height: 24px;
  }
</style>
