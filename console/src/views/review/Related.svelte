<!-- @component An entity of a case, with its other cases and the keys that have recently used it. -->
<script lang="ts">
  import Problem from '../../components/Problem.svelte';
  import { entityGrain, getApp, splitEntity } from '../../lib/apps';
  import { count } from '../../lib/format';
  import { history } from '../../lib/journal';
  import { Resource } from '../../lib/resource.svelte';
  import { link } from '../../lib/router';
  import { appOf, entityLink, listCases, toState } from './cases';

  interface Props {
    source: string;
    /** The name of the case. */
    name: string;
    entity: string;
    key: string;
    /** The entity stores the event, so no other key sends to it. */
    decides: boolean;
  }
  const props: Props = $props();
  // Unlike the props, these do not change when the case is refreshed.
  const { source, name, entity, key, decides } = $derived(props);
  const maxKeys = 12;

  const cases = new Resource(async (signal) => {
    const page = await listCases({ source, entity, key, pageSize: 21 }, signal);
    const others = page.cases?.filter((c) => c.name !== name) ?? [];
    const frauds = others.filter((c) => c.state === toState('fraud')).length;
    return { others: others.length, frauds, more: !!page.nextPageToken };
  });

  const users = new Resource(async (signal) => {
    const app = appOf(source);
    if (decides || !app) return [];
    const prefix = `granary.entity/${app}/`;
    const { active } = await getApp(app, signal);
    const generation = active?.spec?.entities?.find((e) => e.name === entity)?.generation;
    const grain = entityGrain(app, entity, key, generation);
    const { records } = await history(grain, { newestFirst: true, pageSize: 200 }, signal);
    const senders = new Set(records.flatMap(({ sender }) => (sender?.startsWith(prefix) ? sender : [])));
    return [...senders]
      .map((sender) => splitEntity(sender.slice(sender.indexOf('/') + 1)))
      .map((user) => ({ name: user.entity, key: user.key }))
      .filter((user) => user.name !== entity || user.key !== key);
  });
</script>

<div class="stack tight">
  <div class="row">
    <p class="grow wrap">
      <span class="muted">{entity}</span> <a href={entityLink(source, { name: entity, key })}>{key}</a>
    </p>
    {#if cases.value}
      {const { others, frauds, more } = $derived(cases.value)}
      {#if frauds}<span class="badge bad">{frauds} fraud</span>{/if}
      {#if others || more}
        <a href={link('review', { source, state: 'any', entity, key, case: name })}>
          {others ? `${more ? 'At least ' : ''}${count(others, 'other case')}` : 'Search older cases'}
        </a>
      {:else}
        <span class="muted">No other case</span>
      {/if}
    {/if}
  </div>
  {#each new Set(users.value?.map((user) => user.name)) as kind (kind)}
    {const all = $derived(users.value?.filter((user) => user.name === kind) ?? [])}
    <p class="wrap users">
      <span class="muted">Recently used by {kind}</span>
      {#each all.slice(0, maxKeys) as user (user.key)}<a href={entityLink(source, user)}>{user.key}</a>{/each}
      {#if all.length > maxKeys}<span class="muted">and more</span>{/if}
    </p>
  {/each}
  <Problem error={cases.error ?? users.error} />
</div>

<style>
  .stack {
    padding: 8px 14px;
  }
  .stack:not(:last-child) {
    border-bottom: 1px solid var(--line);
  }
  .users {
    display: flex;
    flex-wrap: wrap;
    gap: 4px 10px;
  }
</style>
