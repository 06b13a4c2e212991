<!-- @component The lists of an app, including those that only its pending version declares. -->
<script lang="ts">
  import type { App, Spec } from '../../lib/apps';
  import { link, param } from '../../lib/router';
  import BlockLists from './BlockLists.svelte';
  import NamedList from './NamedList.svelte';

  const { status, spec }: { status: App; spec: Spec } = $props();
  const { name: app, pending, backfill } = $derived(status);
  const newest = $derived(pending?.spec ?? spec);
  // Rows are written as the newest version declares them.
  const lists = $derived(new Map([spec, newest].flatMap((s) => s.lists ?? []).map((list) => [list.name, list])));
  const declared = $derived(lists.get(param('list')));
  const awaited = $derived(backfill?.awaitedLists ?? []);
</script>

{#if lists.size}
  <nav class="tabs" aria-label="Lists">
    <a href={link('app', { name: app, tab: 'lists' })} aria-current={!declared}>Block and allow</a>
    {#each lists.keys() as list (list)}
      <a href={link('app', { name: app, tab: 'lists', list })} aria-current={list === declared?.name}>
        {list}
        {#if awaited.includes(list)}<span class="badge warn">needs rows</span>{/if}
      </a>
    {/each}
  </nav>
{/if}
{#if declared}
  {const awaitedBy = $derived(awaited.includes(declared.name) ? pending?.number : undefined)}
  {#key declared.name}<NamedList {app} spec={newest} {declared} {awaitedBy} />{/key}
{:else}
  <BlockLists {app} {spec} />
{/if}

<style>
  nav {
    flex-wrap: wrap;
    row-gap: 0;
  }
</style>
