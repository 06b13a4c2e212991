<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { call } from '../../lib/api';
  import { belongsToApps } from '../../lib/apps';
  import { integer, sentence } from '../../lib/format';
  import { typedKey } from '../../lib/keys';
  import { appNames, getKinds, splitGrain, unusedSamples } from '../../lib/kinds';
  import type { Int64, Paged } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { mayReadGrains, mayReadSomeOf, maySendTo, ownApps } from '../../lib/roles';
  import { go, link, param } from '../../lib/router';

  type Page = Paged & { grains?: { grain: string; seq: Int64; time: string }[] };

  const kinds = getKinds();
  const unused = new Resource(unusedSamples);
  const apps = new Resource(appNames);
  const names = $derived(kinds.value?.map((k) => k.name).filter((k) => mayReadSomeOf(k) || maySendTo(k)) ?? []);
  const chosen = $derived(param('kind') || names[0]);
  /** Without a role on the kind, a listing must stay within one app. */
  const app = $derived(belongsToApps(chosen) ? param('app') || (mayReadGrains(chosen) ? '' : ownApps()[0]) : '');

  /** A pasted "kind/key" overrides the choice. Within an app, "user/ada" names one of its actors instead. */
  function target(field: string) {
    const text = typedKey(field);
    const typed = splitGrain(text);
    const isKind = app ? belongsToApps(typed.kind) : names.includes(typed.kind);
    if (text.includes('/') && isKind) return typed;
    return { kind: chosen, key: app ? `${app}/${text}` : text };
  }
  const { kind, key: prefix } = $derived(target(param('key')));
  const listed = $derived(!!kind && mayReadGrains(kind, prefix));
  const pageToken = $derived(param('page'));
  const page = new Resource(async (signal) =>
    listed ? call<Page>('GrainService/List', { kind, prefix, pageToken, pageSize: 50 }, signal) : undefined,
  );

  function open(event: SubmitEvent & { currentTarget: HTMLFormElement }) {
    event.preventDefault();
    const { kind, key } = target(String(new FormData(event.currentTarget).get('key')));
    go(link('grain', { name: `${kind}/${key}` }));
  }
</script>

<h1>Grains</h1>
<Load from={kinds}>
  {#snippet children(all)}
    {#if kind}
      <form class="row" role="search" onsubmit={open}>
        <Choice label="Kind" name="kind" value={kind} options={names} hidden={unused.value} />
        {#if belongsToApps(chosen) && apps.value?.length}
          <Choice
            label="App"
            name="app"
            value={app}
            options={mayReadGrains(chosen) ? ['', ...apps.value] : apps.value}
            text={(name) => name || 'All'}
          />
        {/if}
        <Filter label="Key" name="key" placeholder="Prefix, key or kind/key" size={32} required />
        <button>Open</button>
      </form>
      <Panel title={kind}>
        {#snippet tools()}
          <span class="muted">{sentence(all.find((k) => k.name === kind)?.description ?? '')}</span>
          <Pager next={page.value?.nextPageToken} />
        {/snippet}
        {#if listed}
          <Load from={page}>
            {#snippet children({ grains = [] })}
              <Table
                rows={grains}
                key={({ grain }) => grain}
                empty={prefix
                  ? `No key starts with “${prefix}”.${maySendTo(kind) ? ' Open it to send its first event.' : ''}`
                  : 'This kind has no grains yet.'}
              >
                {#snippet head()}<th>Grain</th><th class="number">Events</th><th class="number">
                    Last event
                  </th>{/snippet}
                {#snippet row({ grain, seq, time })}
                  <tr class="pick">
                    <td class="wrap"><GrainLink name={grain} /></td>
                    <td class="number">{integer(seq)}</td>
                    <td class="number muted"><Time at={time} /></td>
                  </tr>
                {/snippet}
              </Table>
            {/snippet}
          </Load>
        {:else}
          <p class="empty">Listing these grains needs the role read:{kind}.</p>
        {/if}
      </Panel>
    {:else}
      <p class="notice muted">You have no role on any kind of grain.</p>
    {/if}
  {/snippet}
</Load>
