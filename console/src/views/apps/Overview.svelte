<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import { type AppVersion, callApps } from '../../lib/apps';
  import { count } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { amend, link, param } from '../../lib/router';
  import Connect from './Connect.svelte';
  import Decisions from './Decisions.svelte';
  import Experiment from './Experiment.svelte';
  import Faults from './Faults.svelte';
  import Feeds from './Feeds.svelte';
  import Held from './Held.svelte';
  import Progress from './Progress.svelte';
  import Quality from './Quality.svelte';
  import { streamReport } from './report';
  import Sources from './Sources.svelte';
  import type { RevenueReport, Stats } from './stats';
  import Unavailable from './Unavailable.svelte';

  const { name, active }: { name: string; active: AppVersion } = $props();
  const number = $derived(active.number);
  const stats = new Resource(
    (signal) => {
      void number;
      return callApps<Stats>('GetAppStats', { app: name }, signal);
    },
    { every: 5, keep: true },
  );
  const rankings = $derived(active.spec?.rank ?? []);
  const hasRevenue = $derived(rankings.some((r) => r.revenue));
  let read = $state(0);
  const revenue = new Resource<RevenueReport>(
    async (signal) => {
      void number;
      if (!hasRevenue) return {};
      return streamReport('RevenueService/MeasureRevenue', { app: name }, signal, (p) => (read = Number(p.read)));
    },
    { every: 15, pausePerLoad: 30 },
  );
  const unused = $derived(
    !stats.value?.decisions?.some((d) => d.total?.count) &&
      !stats.value?.experiments?.some((e) => e.variants.some((v) => v.lists)),
  );
  const version = $derived(param('version') || String(number));
</script>

<Load from={stats}>
  {#snippet children({ decisions = [], models = [], unmatchedLabels = [], repeatedIds = [], faults, feeds, sources })}
    {const versions = $derived([...new Set(decisions.map((d) => String(d.version)))])}
    <Unavailable stats={stats.value} />
    <Held app={name} {models} />
    {#if unused}<Connect app={name} spec={active.spec ?? {}} />{/if}
    {#each unmatchedLabels as label (label.name)}
      <p class="notice warn">No event has arrived for {count(label.count, `${label.name} label`)}. Check their ids.</p>
    {/each}
    {#each repeatedIds as event (event.name)}
      <p class="notice warn">
        The id of an earlier event was repeated by {count(event.count, `${event.name} event`)}. Labels go to the first.
      </p>
    {/each}
    {#if faults?.[0].raised}<Faults {faults} />{/if}
    <Progress subscriptions={stats.value?.subscriptions} timers={stats.value?.timers} />
    {#if versions.length > 1}
      <div class="row">
        <Choice
          label="Decisions of"
          name="version"
          value={version}
          options={versions}
          text={(v) => `version ${v}${v === String(number) ? ' (active)' : ''}`}
        /><a href={link('outcomes', { app: name })}>All versions over time</a>
      </div>
    {/if}
    {#each decisions.filter((d) => String(d.version) === version) as stats (stats.event)}
      <Decisions {stats} spec={stats.version === number ? active.spec : undefined} />
    {:else}
      {#if !rankings.length}<p class="notice muted">
          Version {version} decides on no event. See the app’s <a href={amend({ tab: 'entities' })}>entities</a>, or add
          <code>decide</code> to <a href={amend({ tab: 'edit' })}>its file</a>.
        </p>{/if}
    {/each}
    {#each stats.value?.experiments ?? [] as experiment, i (i)}
      <Experiment
        {experiment}
        {revenue}
        {read}
        spec={active.spec ?? {}}
        defined={rankings.find((r) => experiment.active && r.name === experiment.event)}
      />
    {/each}
    {#if feeds}<Feeds {feeds} />{/if}
    {#if sources}<Sources {sources} />{/if}
    {#if faults && !faults[0].raised}<Faults {faults} />{/if}
    {#each models as model, i (i)}
      <Quality
        app={name}
        onchanged={stats.reload}
        {model}
        ranks={rankings.some((r) => model.event === `${r.name}_shown`)}
      />
    {/each}
    {#if !unused}<Connect app={name} spec={active.spec ?? {}} />{/if}
  {/snippet}
</Load>
