<script lang="ts">
  import { SvelteSet } from 'svelte/reactivity';
  import Choice from '../../components/Choice.svelte';
  import Confirm from '../../components/Confirm.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import { ApiError, call } from '../../lib/api';
  import { belongsToApps } from '../../lib/apps';
  import { showKey } from '../../lib/keys';
  import { appNames, getKinds, unusedSamples } from '../../lib/kinds';
  import type { Result } from '../../lib/messages';
  import { Action, Resource } from '../../lib/resource.svelte';
  import { mayReadSomeOf, mayReadSomeStream } from '../../lib/roles';
  import { param } from '../../lib/router';
  import { type Letter, letterId, listingsOf, readLetters } from './letters';
  import Letters from './Letters.svelte';
  import Retried from './Retried.svelte';

  const kinds = getKinds();
  const unused = new Resource(unusedSamples);
  const apps = new Resource(appNames);
  const kind = $derived(param('kind'));
  const app = $derived(kind && !belongsToApps(kind) ? '' : param('app'));
  const pageName = $derived(param('page'));
  const readable = $derived(kinds.value?.map(({ name }) => name).filter(mayReadSomeOf));
  const page = new Resource(
    async (signal) => readable && readLetters(listingsOf(readable, kind, app), pageName, signal),
    { every: 5, pausePerLoad: 10 },
  );

  const resolvedHere = new SvelteSet<string>();
  const listed = $derived(new Set(page.value?.letters.map(letterId)));
  /** One that is no longer listed may instead have moved to the next page. */
  const isResolved = (letter: Letter) =>
    resolvedHere.has(letterId(letter)) || (!listed.has(letterId(letter)) && !page.value?.next);

  let dropping = $state<Letter>();
  /** With `refusal`, the dead letter had been resolved before. */
  let outcome = $state.raw<{ letter: Letter; result?: Result; refusal?: string }>();
  const retrying = new Action();

  async function resolve(method: 'Retry' | 'Drop', letter: Letter) {
    [outcome, retrying.error] = [undefined, undefined];
    try {
      const { grain, seq } = letter;
      outcome = { letter, ...(await call<{ result?: Result }>(`DeadLetterService/${method}`, { grain, seq })) };
    } catch (error) {
      if (!(error instanceof ApiError && error.details.reason === 'NOT_OPEN')) throw error;
      outcome = { letter, refusal: error.message };
    }
    resolvedHere.add(letterId(letter));
    page.reload();
  }
  const orAll = (name: string) => name || 'All';
</script>

<h1>Dead letters</h1>
<div class="row">
  <Choice
    label="Kind"
    name="kind"
    value={kind}
    options={['', ...(readable ?? [])]}
    hidden={unused.value}
    text={orAll}
  />
  {#if app || (apps.value?.length && (!kind || belongsToApps(kind)))}
    <Choice label="App" name="app" value={app} options={['', ...(apps.value ?? [])]} text={orAll} />
  {/if}
</div>
<Panel title="Events whose turn failed">
  {#snippet tools()}
    {#if mayReadSomeStream()}<a href="subscriptions">Dead letters of subscriptions</a>{/if}
    <Pager next={page.value?.next} />
  {/snippet}
  <Load from={kinds}>
    <Load from={page}>
      {#snippet children({ letters })}
        <Letters
          {letters}
          {isResolved}
          busy={retrying.busy}
          onretry={(letter) => retrying.run(() => resolve('Retry', letter))}
          ondrop={(letter) => (dropping = letter)}
        />
      {/snippet}
    </Load>
  </Load>
</Panel>

<!-- Above the table, this would move its rows. -->
<div class="outcome">
  <Problem error={retrying.error} />
  {#if outcome?.refusal}
    <p class="notice warn" role="status">Nothing was done, because <bdi>{outcome.refusal}</bdi>.</p>
  {:else if outcome?.result}
    {#key outcome}<Retried grain={outcome.letter.grain} result={outcome.result} />{/key}
  {:else if outcome}
    {const { grain, seq } = $derived(outcome.letter)}
    <p class="notice good" role="status">Dropped <GrainLink name={grain} {seq} text="event {seq} of {grain}" />.</p>
  {/if}
</div>

{#if dropping}
  <Confirm
    title="Drop this dead letter?"
    verb="Drop"
    act={() => resolve('Drop', dropping!)}
    onclose={() => (dropping = undefined)}
  >
    <p>
      Event {dropping.seq} of <bdi>{showKey(dropping.grain)}</bdi> stays in the history, but can no longer be retried.
    </p>
  </Confirm>
{/if}

<style>
  .outcome {
    position: sticky;
    bottom: 12px;
  }
</style>
