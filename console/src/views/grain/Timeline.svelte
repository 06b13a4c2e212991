<script lang="ts">
  import { onDestroy, untrack } from 'svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { integer, shortType } from '../../lib/format';
  import { extent, max, min, range } from '../../lib/journal';
  import { splitGrain } from '../../lib/kinds';
  import { Resource } from '../../lib/resource.svelte';
  import { maySendTo } from '../../lib/roles';
  import { amend, param, replace } from '../../lib/router';
  import Moment from './Moment.svelte';
  import Outcome from './Outcome.svelte';

  const { grain }: { grain: string } = $props();
  const rows = 20n;

  // A large state may load more slowly than new events arrive. Moving on each time would never show one.
  let moment = $state<Moment>();
  const ends: Resource<{ first: bigint; last: bigint } | null> = new Resource(
    async (signal) => untrack(() => moment?.isLoading() && ends.value) || ((await extent(grain, signal)) ?? null),
    { every: 2 },
  );
  const first = $derived(ends.value?.first ?? 1n);
  const last = $derived(ends.value?.last ?? 0n);
  /** Without a seq in the URL, the view follows the latest event. */
  const pinned = $derived(/^[1-9]\d*$/.test(param('seq')) ? BigInt(param('seq')) : undefined);
  const seq = $derived(pinned ?? last);

  // The list stays in place while the selected event is in it.
  let anchor = $state(0n);
  $effect.pre(() => {
    const at = untrack(() => anchor);
    if (!pinned) anchor = last;
    else if (seq > at || seq <= at - rows) anchor = max(seq + rows / 2n, first + rows - 1n);
  });
  const top = $derived(min(anchor, last));
  const list = new Resource((signal) => range(grain, max(first, top - rows + 1n), top, signal), { keep: true });

  let dragged = $state<bigint>();
  let timer: number | undefined;
  function slide(to: bigint) {
    dragged = to;
    timer ??= window.setTimeout(() => {
      replace({ seq: dragged });
      dragged = timer = undefined;
    }, 120);
  }
  onDestroy(() => clearTimeout(timer));
  const shown = $derived(dragged ?? seq);
</script>

<Load from={ends}>
  {#if last}
    <div class="row">
      <button class="small" data-repeats disabled={shown <= first} onclick={() => slide(shown - 1n)}>Older</button>
      <input
        class="grow"
        type="range"
        aria-label="Event"
        aria-valuetext="{shown} of {last}"
        max={Number(last - first)}
        value={Number(shown - first)}
        oninput={(e) => slide(first + BigInt(e.currentTarget.value))}
      />
      <button class="small" data-repeats disabled={shown >= last} onclick={() => slide(shown + 1n)}>Newer</button>
      <span class="position number">{integer(shown)} <span class="muted">of {integer(last)}</span></span>
      <label>
        <input type="checkbox" checked={!pinned} onchange={() => replace({ seq: pinned ? '' : last })} /> Follow latest
      </label>
    </div>
    <div class="split" style:--columns="minmax(300px, 1fr) 3fr">
      <Panel title="Events">
        <Load from={list}>
          {#snippet children(records)}
            <div class="events">
              <Table rows={records.toReversed()} key={(r) => r.seq} empty="Loading…">
                {#snippet head()}<th class="number">Seq</th><th>Event</th><th class="number">Time</th>{/snippet}
                {#snippet row(r)}
                  {const selected = $derived(BigInt(r.seq) === seq)}
                  <tr class={['pick', { selected }]}>
                    <td class="number muted">{r.seq}</td>
                    <td>
                      <a href={amend({ seq: r.seq })} aria-current={selected}>{shortType(r.type) || 'Repair'}</a>
                      <Outcome record={r} />
                    </td>
                    <td class="number muted"><Time at={r.time} /></td>
                  </tr>
                {/snippet}
              </Table>
            </div>
          {/snippet}
        </Load>
      </Panel>
      <Moment {grain} {seq} bind:this={moment} />
    </div>
  {:else}
    <p class="notice muted">
      This grain has no events. {#if maySendTo(splitGrain(grain).kind)}<a href={amend({ tab: 'event' })}>
          Send one
        </a>.{/if}
    </p>
    <Moment {grain} seq={0n} />
  {/if}
</Load>

<style>
  input[type='range'] {
    min-width: 160px;
  }
  .position {
    min-width: 90px;
  }
  @media (width < 1000px) {
    .events {
      --table-height: 230px;
    }
  }
</style>
