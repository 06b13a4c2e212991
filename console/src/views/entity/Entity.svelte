<script lang="ts">
  import Load from '../../components/Load.svelte';
  import { entityStoredAs, getApp } from '../../lib/apps';
  import { showKey } from '../../lib/keys';
  import { Resource } from '../../lib/resource.svelte';
  import { go, link, param } from '../../lib/router';
  import Profile from './Profile.svelte';

  const app = $derived(param('app'));
  const entity = $derived(param('entity'));
  const key = $derived(param('key'));
  const status = new Resource(async (signal) => (app ? getApp(app, signal) : undefined));

  $effect(() => {
    if (!app) go('apps', 'replaceState');
    else if (!entity || !key) go(link('app', { name: app, tab: 'entities', entity }), 'replaceState');
  });

  // A grain's page, or an old link, has the name from before the entity was renamed.
  $effect(() => {
    const spec = status.value?.active?.spec ?? {};
    const renamed = spec.entities?.some((e) => e.name === entity) ? undefined : entityStoredAs(spec, entity);
    if (renamed) go(link('entity', { app, entity: renamed.name, key }), 'replaceState');
  });
</script>

<h1>
  <a href={link('app', { name: app })}>{app}</a><span class="muted">/</span><a
    href={link('app', { name: app, tab: 'entities', entity })}
  >
    {entity}
  </a><span class="muted">/</span><bdi>{showKey(key)}</bdi>
</h1>
<Load from={status}>
  {#snippet children({ active, pending })}
    {const found = $derived(active?.spec?.entities?.find((e) => e.name === entity))}
    {#if found && key}
      {#key `${entity}/${key}`}<Profile of={{ app, entity, key }} spec={active!.spec!} entity={found} />{/key}
    {:else if pending?.spec?.entities?.some((e) => e.name === entity)}
      <p class="notice muted">This entity appears when the <a href={link('app', { name: app })}>backfill</a> ends.</p>
    {:else}
      <p class="notice bad" role="alert">The app has no entity “{entity}”.</p>
    {/if}
  {/snippet}
</Load>
