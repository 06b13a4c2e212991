<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Time from '../../components/Time.svelte';
  import { getApp, type Spec } from '../../lib/apps';
  import { count, percent } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { link, param } from '../../lib/router';
  import Actors from '../actor/Actors.svelte';
  import Requests from '../actor/Requests.svelte';
  import Summary from '../actor/Summary.svelte';
  import Lookup from '../entity/Lookup.svelte';
  import Backtest from './Backtest.svelte';
  import Connect from './Connect.svelte';
  import Editor from './Editor.svelte';
  import Lists from './Lists.svelte';
  import Overview from './Overview.svelte';
  import RankedList from './RankedList.svelte';
  import { appRevision, appVersions, type Change, checkApp } from './subject';
  import Versions from './Versions.svelte';

  const name = param('name'); // the shell creates the view again for another name
  const tab = $derived(param('tab'));
  const app = new Resource((signal) => getApp(name, signal), { every: 2 });
  const ranked = $derived(app.value?.active?.spec?.rank?.map((r) => r.name));
  const actors = $derived(app.value?.active?.spec?.actors);
  const onlyActors = $derived(actors !== undefined && !app.value?.active?.spec?.events);
  const tabs = $derived({
    '': 'Overview',
    edit: 'Edit',
    versions: 'Versions',
    ...((!onlyActors || app.value?.active?.spec?.lists || app.value?.pending?.spec?.lists) && { lists: 'Lists' }),
    ...(!onlyActors && { entities: 'Entities' }),
    ...(actors && { actors: 'Actors' }),
    ...(ranked && { explain: 'Explain' }),
  });
  const check = checkApp(name);

  function decidedEvents({ decide = [] }: Spec, changes: Change[] = []) {
    const changed = (action: string) =>
      changes.filter((c) => c.item === 'decide' && c.action === action).map((c) => c.name);
    return [...new Set([...decide.map((d) => d.name), ...changed('add')])].filter(
      (e) => !changed('remove').includes(e),
    );
  }
</script>

<div class="row">
  <h1><a href="apps">Apps</a><span class="muted">/</span><bdi>{name}</bdi></h1>
  <span role="status">
    {#if app.value?.active}<span class="badge good">version {app.value.active.number} is active</span>{/if}
  </span>
</div>
<nav class="tabs" aria-label="App">
  {#each Object.entries(tabs) as [to, title] (to)}
    <a href={link('app', { name, tab: to })} aria-current={to === tab}>{title}</a>
  {/each}
</nav>
<Load from={app}>
  {#snippet children(status)}
    {const { active, pending, backfill, incomplete } = $derived(status)}
    {#if !active}
      <p class="notice muted">The app is being deleted.</p>
    {:else}
      {const { source } = $derived(pending ?? active)}
      {const newest = $derived(appRevision(pending ?? active))}
      {const spec = $derived(active.spec ?? {})}
      {#if pending && backfill}
        <Panel title="Backfill of version {pending.number}">
          {#snippet tools()}<span class="muted">started <Time at={backfill.startTime} /></span>{/snippet}
          <div class="pad stack tight">
            <p class="row">
              <progress class="grow" aria-label="Backfill" value={backfill.fraction ?? 0}></progress>
              {percent(backfill.fraction)}, {count(backfill.events ?? 0, 'event')}
            </p>
            <p class="muted wrap">
              Filling {[...(backfill.features ?? []), ...(backfill.models ?? [])].join(', ')}. Version {active.number} serves
              until that ends; a
              <a href={link('app', { name, tab: 'versions', version: String(active.number) })}>rollback</a> cancels it.
            </p>
            {#each backfill.awaitedLists ?? [] as list (list)}
              <p class="notice warn">
                Version {pending.number} waits for
                <a href={link('app', { name, tab: 'lists', list })}>the rows of {list}</a>.
              </p>
            {:else}
              {#if backfill.blocked}<p class="notice warn">{backfill.blocked}; {backfill.remedy}.</p>{/if}
            {/each}
          </div>
        </Panel>
      {/if}
      {#if incomplete}<p class="notice warn">The windows of {incomplete.join(', ')} reach expired history.</p>{/if}
      {#if actors && (tab === 'actors' || (!tab && source === undefined))}
        {const running = $derived(status.scriptsVersion === pending?.number ? pending?.spec?.actors : undefined)}
        <Actors app={name} actors={running ?? actors} readable={source !== undefined} />
      {:else if source === undefined}
        <p class="notice warn">Your roles only let you send events. This page needs the role read:app/{name}.</p>
        <Connect app={name} {spec} />
      {:else if tab === 'edit'}
        <Editor name="app/{name}" {newest} {check} onapplied={app.reload}>
          {#snippet children(text, checked)}
            {const events = $derived(decidedEvents(spec, checked?.changes))}
            <!-- Without the role to check it, only the text shows that an edit adds the first decisions. -->
            {#if events.length || (spec.events && /^decide:/m.test(text))}
              <Backtest app={name} {active} source={text} {events} valid={!checked?.errors.length} />
            {/if}
          {/snippet}
        </Editor>
      {:else if tab === 'versions'}
        <Versions
          versions={appVersions(status)}
          {newest}
          check={may('admin', `app/${name}`) ? check : undefined}
          onapplied={app.reload}
        />
      {:else if tab === 'lists'}
        <Lists {status} {spec} />
      {:else if tab === 'explain' && ranked}
        {const event = $derived(param('event') || ranked[0])}
        <div class="row">
          <Choice label="Ranking" name="event" value={event} options={ranked} />
          <Filter label="List id" name="id" size={32} />
        </div>
        {#if param('id')}<RankedList app={name} {spec} {event} id={param('id')} />{/if}
      {:else if tab === 'entities'}
        <Lookup app={name} {spec} />
      {:else}
        {#if actors}<Summary app={status} {actors} />{/if}
        <Requests app={status} />
        {#if onlyActors}<Connect app={name} {spec} />{:else}<Overview {name} {active} />{/if}
      {/if}
    {/if}
  {/snippet}
</Load>
