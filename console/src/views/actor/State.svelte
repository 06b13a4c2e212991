<!-- @component An actor's present state, or that after the record in the URL, and what it waits for. -->
<script lang="ts">
  import Json from '../../components/Json.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { type ActorName, type ActorState, callActors } from '../../lib/actors';
  import { Resource } from '../../lib/resource.svelte';
  import { amend, param } from '../../lib/router';
  import { parseVerbatim } from './values';
  import Waits from './Waits.svelte';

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

  let box: HTMLElement;
  export function reveal() {
    box.focus({ preventScroll: true });
    if (box.getBoundingClientRect().top < 0) box.scrollIntoView();
  }
</script>

<div class="stack" tabindex="-1" bind:this={box}>
  <Panel title={actor.value?.atSeq ? `State after record ${actor.value.atSeq}` : 'State'}>
    {#snippet tools()}
      {#if atSeq}<a href={amend({ seq: '' })}>Show the present state</a>{/if}
    {/snippet}
    <Load from={actor}>
      {#snippet children({ exists })}
        <div class="pad stack tight">
          {#if !exists}<p class="muted">The actor does not exist, so these are its defaults.</p>{/if}
          <Json verbatim {value} />
        </div>
      {/snippet}
    </Load>
  </Panel>
  {#if actor.value}<Waits app={name.app} actor={actor.value} past={!!actor.value.atSeq} />{/if}
</div>

<style>
  [tabindex] {
    outline: none;
    scroll-margin-top: 60px;
  }
</style>
