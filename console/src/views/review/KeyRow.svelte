<!-- @component One key of a decision, and its place on the block and allow lists. -->
<script lang="ts">
  import Problem from '../../components/Problem.svelte';
  import Time from '../../components/Time.svelte';
  import type { EntitySpec } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { link } from '../../lib/router';
  import ChangeList from '../apps/ChangeList.svelte';
  import { listChanges } from '../apps/list-changes.svelte';
  import { following, getPlace, indirectEntries, type ListChange } from '../apps/lists';

  const props: { app: string; entity: EntitySpec; role: string; key: string } = $props();
  // Derived values keep their identity when the case is polled, so the lists are not read again.
  const { app, entity, role, key } = $derived(props);
  const name = $derived(entity.name);
  const listed = new Resource(
    async (signal) => {
      void listChanges.count;
      const [entry, indirect] = await Promise.all([
        getPlace(app, name, key, signal),
        indirectEntries(app, entity, key, signal),
      ]);
      return { entry, indirect };
    },
    { ...following, keep: true },
  );
  const entry = $derived(listed.value?.entry ?? null);
  const action = $derived(entry?.blocked ? 'Unlist' : 'Block');
  let change = $state.raw<ListChange>();
</script>

<div class="row">
  <span class="grow wrap">
    <span class="muted">{role}</span>
    <a href={link('entity', { app, entity: name, key })}><bdi>{key}</bdi></a>
  </span>
  {#if entry}
    <span class={['badge', entry.blocked ? 'bad' : 'good']}>
      {entry.blocked ? 'blocked' : 'allowed'}
      {#if entry.expireTime}until <Time at={entry.expireTime} />{/if}
    </span>
  {/if}
  {#each listed.value?.indirect ?? [] as text (text)}<span class="warn wrap">{text}</span>{/each}
  {#if listed.value && may('analyst', `app/${app}`)}
    <button
      class="small"
      aria-label="{action} {role} {key}"
      onclick={() => (change = { action, name, key, seen: entry })}
    >
      {action}…
    </button>
  {/if}
</div>
<Problem error={listed.error} retry={listed.reload} />
{#if change}<ChangeList {app} {change} onclose={() => (change = undefined)} />{/if}
