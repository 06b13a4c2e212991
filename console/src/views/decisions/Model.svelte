<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import { isTransient } from '../../lib/api';
  import { callApps, readableApps } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { mayReadGrains } from '../../lib/roles';
  import { param } from '../../lib/router';
  import Held from '../apps/Held.svelte';
  import Quality from '../apps/Quality.svelte';
  import type { Stats } from '../apps/stats';
  import Unavailable from '../apps/Unavailable.svelte';
  import AccountModel from './AccountModel.svelte';

  const builtIn = 'account';
  // A binary may lack the kinds of apps.
  const noApps = (error: unknown) => (isTransient(error) ? Promise.reject(error) : []);
  const apps = new Resource(
    async (signal) => (await readableApps(signal).catch(noApps)).filter((a) => a.active.spec?.models),
    {
      every: 10,
    },
  );
  const sources = $derived([
    ...(apps.value ?? []).map((a) => `app/${a.name}`),
    ...(mayReadGrains('granary.monitor') ? [builtIn] : []),
  ]);
  // Only the built-in model has pages.
  const source = $derived(param('source') || (param('page') ? builtIn : sources[0]));
  const name = $derived(source === builtIn ? undefined : source?.replace(/^app\//, ''));
  const rankings = $derived(apps.value?.find((a) => a.name === name)?.active.spec?.rank ?? []);
  const stats = new Resource<Stats>(
    async (signal) => (name ? callApps<Stats>('GetAppStats', { app: name }, signal) : {}),
    {
      every: 10,
    },
  );
</script>

<h1>Model quality</h1>
<Load from={apps}>
  {#if source}<Choice
      label="Models of"
      name="source"
      value={source}
      options={sources}
      text={(s) => (s === builtIn ? 'the built-in kind account' : s)}
    />{/if}
  {#if name}
    <Load from={stats}>
      {#snippet children({ models = [] })}
        <Unavailable stats={stats.value} />
        <Held app={name} {models} />
        {#each models as model, i (i)}
          <Quality
            app={name}
            onchanged={stats.reload}
            {model}
            ranks={rankings.some((r) => model.event === `${r.name}_shown`)}
          />
        {:else}
          <p class="notice muted">No model of {name} scores an event.</p>
        {/each}
      {/snippet}
    </Load>
  {:else if source}
    <AccountModel />
  {:else}
    <p class="notice muted">No app that you can read has a model.</p>
  {/if}
</Load>
