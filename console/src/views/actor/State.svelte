<!-- @component An actor's present state, or that after the record in the URL, and what it waits for. -->
<script lang="ts">
  import Json from '../../components/Json.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Time from '../../components/Time.svelte';
  import { actorLink, type ActorName, type ActorState, callActors, splitActor } from '../../lib/actors';
  import { count } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { amend, param } from '../../lib/router';
  import { parseVerbatim } from './values';

  const { name, called }: { name: ActorName; called: number } = $props();
  const atSeq = $derived(param('seq') || undefined);
  const actor = new Resource(
    async (signal) => {
      void called;
      const request = { ...name, atSeq };
      return { ...(await callActors<ActorState>('GetActor', request, signal)), atSeq: request.atSeq };
    },
    { every: 3, pausePerLoad: 10, keep: true },
  );
  const json = $derived(actor.value?.json ?? '{}');
  const value = $derived(parseVerbatim(json));
</script>

<Panel title={actor.value?.atSeq ? `State after record ${actor.value.atSeq}` : 'State'}>
  {#snippet tools()}
    {#if atSeq}<a href={amend({ seq: '' })}>Show the present state</a>{/if}
  {/snippet}
  <Load from={actor}>
    {#snippet children({ exists, timers, requests, waiters })}
      <div class="pad stack tight">
        {#if !exists}<p class="muted">The actor does not exist, so these are its defaults.</p>{/if}
        <Json verbatim {value} />
      </div>
      {#if timers}
        <ul class="pad rule stack tight" aria-label="Timers">
          {#each timers as timer (timer.name)}
            <li class="wrap">
              Timer <strong><bdi>{timer.name}</bdi></strong> at <Time at={timer.due} />
              <Json verbatim name={timer.method} value={timer.json} />
            </li>
          {/each}
        </ul>
      {/if}
      {#if requests}
        <ul class="pad rule stack tight" aria-label="Awaited results">
          {#each requests as { to, method, then, time }, i (i)}
            <li class="wrap prose">
              <code>{then}</code> has awaited <code>{method}</code> of
              <a href={actorLink(splitActor(`${name.app}/${to}`))}><bdi>{to}</bdi></a> since <Time at={time} />
            </li>
          {/each}
        </ul>
      {/if}
      {#if waiters}<p class="pad rule">{count(waiters, 'deferred result')} to be answered.</p>{/if}
    {/snippet}
  </Load>
</Panel>
