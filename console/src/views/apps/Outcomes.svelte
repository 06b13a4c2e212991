<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import { callApps, fraudLabel, getApp, readableApps } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { link, param } from '../../lib/router';
  import Business from '../outcomes/Business.svelte';
  import { defaultPeriod, longestPeriod, periods } from '../outcomes/period';
  import { arrange } from './daily';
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
      const message = { app: name, days: chosen ?? longestPeriod };
      const [app, stats] = await Promise.all([getApp(name, signal), callApps<Stats>('GetAppStats', message, signal)]);
      return { app, stats };
    },
    { every: 10 },
  );
  const spec = $derived(figures.value?.app.active?.spec ?? {});
  const fraudLabels = $derived(spec.labels?.filter((l) => l.name === fraudLabel(spec, l.event)) ?? []);
  const days = $derived(chosen ?? defaultPeriod(fraudLabels, figures.value?.stats.days ?? []));
</script>

<h1>Outcomes</h1>
<Load from={apps}>
  {#snippet children(names)}
    {#if name}
      <div class="row">
        <Choice label="App" name="app" value={name} options={names} />
        <Choice
          label="Period"
          name="days"
          value={String(days)}
          options={periods.map(String)}
          text={(n) => `${n} days`}
        />
        <a href={link('app', { name })}>Hit rates and rules</a>
      </div>
      <Load from={figures}>
        {#snippet children({ app, stats })}
          <Unavailable {stats} />
          {#if stats.faults?.[0].raised}<Faults faults={stats.faults} />{/if}
          {#each [...new Set(stats.days?.map((d) => d.event))].sort() as event (event)}
            {const own = $derived(stats.days!.filter((d) => d.event === event))}
            {const period = $derived(arrange(own, days))}
            <Daily {app} {event} {period} />
            <Business {app} {event} dates={period.days.map((d) => d.date)} />
          {:else}
            <p class="notice muted">No decision of {name} has been counted by day yet.</p>
          {/each}
        {/snippet}
      </Load>
    {:else}
      <p class="notice muted">You can read no <a href="apps">app</a> that decides on events.</p>
    {/if}
  {/snippet}
</Load>
