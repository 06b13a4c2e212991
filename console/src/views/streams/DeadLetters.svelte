<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Confirm from '../../components/Confirm.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { call } from '../../lib/api';
  import { belongsToApps } from '../../lib/apps';
  import { shortType } from '../../lib/format';
  import { listKinds, splitGrain } from '../../lib/kinds';
  import type { Int64, Paged, Result } from '../../lib/messages';
  import { Action, Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { param } from '../../lib/router';

  type Letter = { grain: string; seq: Int64; time: string; type: string; reason?: string };

  const kinds = new Resource(listKinds);
  const kind = $derived(param('kind'));
  const pageToken = $derived(param('page'));
  const page = new Resource(
    (signal) =>
      call<Paged & { deadLetters?: Letter[] }>('DeadLetterService/List', { kind, pageToken, pageSize: 50 }, signal),
    { every: 5 },
  );

  const appScope = (grain: string) => (belongsToApps(splitGrain(grain).kind) ? `app/${grain.split('/')[1]}` : '');

  let dropping = $state<Letter>();
  let outcome = $state<{ text: string; grain: string; seq?: Int64; failure?: string }>();
  const retrying = new Action();

  const retry = ({ grain, seq }: Letter) =>
    retrying.run(async () => {
      outcome = undefined;
      const { result } = await call<{ result: Result }>('DeadLetterService/Retry', { grain, seq });
      const failure = result.status?.code ? result.status.message : undefined;
      outcome = { text: failure ? 'The retry failed as' : 'Applied as', grain, seq: result.seq, failure };
      page.reload();
    });

  async function drop({ grain, seq }: Letter) {
    await call('DeadLetterService/Drop', { grain, seq });
    outcome = { text: 'Dropped', grain, seq };
    page.reload();
  }
</script>

<h1>Dead letters</h1>
<Choice
  label="Kind"
  name="kind"
  value={kind}
  options={['', ...(kinds.value?.map((k) => k.name) ?? [])]}
  text={(name) => name || 'All'}
/>
<Problem error={retrying.error} />
{#if outcome}
  {const { text, grain, seq, failure } = $derived(outcome)}
  <p class={['notice', failure ? 'warn' : 'good']} role="status">
    {text}
    <GrainLink name={grain} {seq} text="event {seq} of {grain}" />{failure ? `: ${failure}` : '.'}
  </p>
{/if}
<Panel title="Events whose turn failed">
  {#snippet tools()}
    <a href="subscriptions">Dead letters of subscriptions</a>
    <Pager next={page.value?.nextPageToken} />
  {/snippet}
  <Load from={page}>
    {#snippet children({ deadLetters = [] })}
      <Table stacked rows={deadLetters} key={(l) => `${l.seq} ${l.grain}`} empty="No open dead letters.">
        {#snippet head()}<th>Time</th><th>Grain</th><th>Event</th><th>Reason</th><th>
            <span class="hidden">Actions</span>
          </th>{/snippet}
        {#snippet row(letter)}
          {const { grain, seq } = $derived(letter)}
          <tr>
            <td class="muted"><Time at={letter.time} /></td>
            <td class="clip"><GrainLink name={grain} /></td>
            <td><GrainLink name={grain} {seq} text="{seq}: {shortType(letter.type)}" /></td>
            <td class="wrap">{letter.reason}</td>
            <td class="number">
              {#if may('admin', splitGrain(grain).kind) || may('admin', appScope(grain))}<button
                  class="small"
                  aria-label="Retry event {seq} of {grain}"
                  onclick={() => retry(letter)}
                >
                  Retry
                </button>
                <button class="small" aria-label="Drop event {seq} of {grain}" onclick={() => (dropping = letter)}>
                  Drop…
                </button>{/if}
            </td>
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>

{#if dropping}
  <Confirm
    title="Drop this dead letter?"
    verb="Drop"
    act={() => drop(dropping!)}
    onclose={() => (dropping = undefined)}
  >
    <p>Event {dropping.seq} of <bdi>{dropping.grain}</bdi> stays in the history, but can no longer be retried.</p>
  </Confirm>
{/if}

<style>
  td.wrap {
    min-width: 240px;
  }
</style>
