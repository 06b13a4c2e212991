<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import { callApps, fraudLabel, getApp, readableApps } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { may, mayOnSomeApp } from '../../lib/roles';
  import { link, param } from '../../lib/router';
  import Business from '../outcomes/Business.svelte';
  import { defaultPeriod, faultOf, longestPeriod, monthsOf, periods } from '../outcomes/period';
  import Period from '../outcomes/Period.svelte';
  import { latestDates } from './daily';
  import Daily from './Daily.svelte';
  import Faults from './Faults.svelte';
  import type { Stats } from './stats';
  import Unavailable from './Unavailable.svelte';

  const chosen = $derived(periods.find((length) => String(length) === param('days')));
  const apps = new Resource(
    async (signal) => (await readableApps(signal)).filter((a) => a.active.spec?.decide).map((a) => a.name),
    { every: 10 },
  );
  const name = $derived(param('app') || apps.value?.[0]);
  const figures = new Resource(
    async (signal) => {
      if (!name) return;
      const message = { app: name, days: longestPeriod };
      const [app, stats] = await Promise.all([getApp(name, signal), callApps<Stats>('GetAppStats', message, signal)]);
      return { app, stats };
    },
    { every: 10 },
  );
  const spec = $derived(figures.value?.app.active?.spec ?? {});
  const fraudLabels = $derived(spec.labels?.filter((l) => l.name === fraudLabel(spec, l.event)) ?? []);
  const counted = $derived(figures.value?.stats.days ?? []);
  const days = $derived(param('from') || param('to') ? undefined : (chosen ?? defaultPeriod(fraudLabels, counted)));
  const dates = $derived.by(() => {
    const { from, to } = latestDates(counted, days ?? Infinity);
    return { from: param('from') || from, to: param('to') || to };
  });
  const fault = $derived(faultOf(dates));
  const lacksEarlierDays = $derived(
    new Set(counted.map((d) => d.day)).size >= longestPeriod && dates.from < counted[0].day,
  );
</script>

<h1>Outcomes</h1>
<Load from={apps}>
  {#snippet children(names)}
    {#if name}
      <div class="row">
        <Choice label="App" name="app" value={name} options={names} />
        {#if counted.length}<Period {dates} {days} months={monthsOf(counted)} />{/if}
        <a href={link('app', { name })}>Hit rates and rules</a>
      </div>
      <Load from={figures}>
        {#snippet children({ app, stats })}
          <Unavailable {stats} />
          {#if stats.faults?.[0].raised}<Faults faults={stats.faults} />{/if}
          {#if !counted.length}
            <p class="notice muted">No decision of {name} has been counted by day yet.</p>
          {:else if fault}
            <p class="notice bad wrap" role="alert">{fault}</p>
          {:else}
            {#if lacksEarlierDays}
              <p class="notice warn">
                Daily outcomes are kept for {longestPeriod} days, and lack those before {counted[0].day}. The other
                panels include them.
              </p>
            {/if}
            {#each [...new Set(counted.map((d) => d.event))].sort() as event (event)}
              <Daily {app} {event} {dates} stats={counted.filter((d) => d.event === event)} />
              <Business {app} {event} {dates} />
            {/each}
          {/if}
        {/snippet}
      </Load>
    {:else}
      <p class="notice muted">
        {may('read') ? 'There is' : 'You can read'} no <a href="apps">app</a> that decides on events.
        {#if mayOnSomeApp('admin')}Create one with <a href="new-app">New app</a>.{/if}
      </p>
    {/if}
  {/snippet}
</Load>
