<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { messageOf } from '../../lib/api';
  import { count, sentence } from '../../lib/format';
  import { showKey } from '../../lib/keys';
  import { Resource } from '../../lib/resource.svelte';
  import { go, link, param } from '../../lib/router';
  import Outcome from '../review/Outcome.svelte';
  import { type Match, searchApps } from './search';

  const query = param('q'); // the shell creates the view again for another query
  const trimmed = query.trim();
  let matches = $state.raw<Match[]>([]);
  let searching = $state(false);
  const results = new Resource(async (signal) => {
    if (!trimmed) return undefined;
    searching = true;
    try {
      return await searchApps(query, signal, (found) => signal.aborted || (matches = found));
    } finally {
      if (!signal.aborted) searching = false;
    }
  });

  $effect(() => {
    const { matches = [], failures } = results.value ?? {};
    if (matches.length === 1 && !failures?.size) go(matches[0].href, 'replaceState');
  });

  const summary = $derived.by(() => {
    if (!trimmed) return 'Enter the id of a decision or the key of an entity or actor in the search box.';
    if (results.error) return 'The apps could not be listed, so none was searched.';
    if (searching || !results.value) return 'Searching…';
    const { searched, searchedAccounts, failures } = results.value;
    if (failures.size) return 'The search is incomplete, so there may be a match that is not shown.';
    const places = [
      searched.length && count(searched.length, 'app'),
      searchedAccounts && 'the cases of the built-in accounts',
    ]
      .filter(Boolean)
      .join(' and ');
    if (!places) return 'There is no app that you may read.';
    return matches.length
      ? `Searched ${places}.`
      : `No decision has this id and no entity or actor has this key in ${places}.`;
  });
</script>

<h1>Search{trimmed && ' for '}<bdi>{trimmed}</bdi></h1>
<Problem error={results.error} retry={results.reload} />
{#each results.value?.failures ?? [] as [app, error] (app)}
  <Problem error="Could not search all of {app}: {messageOf(error)}" retry={results.reload} />
{/each}
<Panel title="Matches">
  {#if matches.length}
    <Table stacked rows={matches} key={(match) => match.href}>
      {#snippet head()}<th>Match</th><th>Type</th><th>App</th><th>Outcome</th><th class="number">Time</th>{/snippet}
      {#snippet row({ app, name, text, what, outcome, time, href })}
        <tr class="pick">
          <td class="wrap"><a {href}>{name} <bdi>{showKey(text)}</bdi></a></td>
          <td>{sentence(what)}</td>
          <td data-label="App">{app}</td>
          <td>
            {#if outcome}<Outcome {outcome} />{/if}
          </td>
          <td class="number muted"><Time at={time} /></td>
        </tr>
      {/snippet}
    </Table>
  {/if}
  <p class={matches.length ? 'pad rule muted' : 'empty'} role="status">{summary}</p>
</Panel>
{#if results.value}
  {const { denied } = $derived(results.value)}
  {#if denied.length}
    <p class="notice warn">Not searched, because you may only send events: {denied.join(', ')}.</p>
  {/if}
  <p class="muted">
    Ids and keys match exactly, apart from spaces around them. The keys of other kinds are under <a
      href={link('grains', { key: trimmed })}
    >
      Grains
    </a>.
    {#if results.value.searchedAccounts}An approved payment of a built-in account has no case, and is only in its
      grain's history.{/if}
  </p>
{/if}
