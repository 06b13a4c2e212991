<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import { isTransient } from '../../lib/api';
  import { readableApps } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { mayRecommend } from '../../lib/roles';
  import { param } from '../../lib/router';
  import AppRecommendations from './AppRecommendations.svelte';
  import UserRecommendations from './UserRecommendations.svelte';

  const builtIn = 'user';
  // A binary may lack the kinds of apps.
  const noApps = (error: unknown) => (isTransient(error) ? Promise.reject(error) : []);
  const apps = new Resource((signal) => readableApps(signal).catch(noApps), { every: 10 });
  const ranking = $derived(apps.value?.filter((a) => a.active.spec?.rank) ?? []);
  const sources = $derived([...ranking.map((a) => `app/${a.name}`), ...(mayRecommend() ? [builtIn] : [])]);
  // The links of earlier releases have a user and no source.
  const linked = param('user') && builtIn;
  const source = $derived(param('source') || linked || sources.at(0));
  const app = $derived(ranking.find((a) => `app/${a.name}` === source));
</script>

<h1>Recommendations</h1>
<Load from={apps}>
  {#if source}
    <Choice
      label="Recommended by"
      name="source"
      value={source}
      options={sources}
      text={(s) => (s === builtIn ? 'the built-in kinds' : s)}
    />
  {/if}
  {#if app}
    {#key source}<AppRecommendations app={app.name} spec={app.active.spec!} />{/key}
  {:else if source === builtIn}
    <UserRecommendations />
  {:else}
    <p class="notice muted">You can read no {source ? 'such' : ''} app with a <code>rank</code> section.</p>
  {/if}
</Load>
