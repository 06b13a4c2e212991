<!-- @component The lists of an app, including those that only its pending version declares. -->
<script lang="ts">
  import Load from '../../components/Load.svelte';
  import { type App, getApp, type Spec } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { link, param } from '../../lib/router';
  import BlockLists from './BlockLists.svelte';
  import { awaitedLists, following } from './lists';
  import NamedList from './NamedList.svelte';

  const { app, spec }: { app: string; spec: Spec } = $props();
  const status = new Resource((signal) => getApp(app, signal), following);

  /** Rows are written as the newest version declares them. */
  const listsOf = ({ active, pending }: App) => [
    ...new Map([active, pending].flatMap((v) => v?.spec?.lists ?? []).map((list) => [list.name, list])).values(),
  ];
</script>

<Load from={status}>
  {#snippet children(status)}
    {const [lists, awaited] = $derived([listsOf(status), awaitedLists(status)])}
    {const declared = $derived(lists.find(({ name }) => name === param('list')))}
    {#if lists.length}
      <nav class="tabs" aria-label="Lists">
        <a href={link('app', { name: app, tab: 'lists' })} aria-current={!declared}>Block and allow</a>
        {#each lists as { name: list } (list)}
          <a href={link('app', { name: app, tab: 'lists', list })} aria-current={list === declared?.name}>
            {list}
            {#if awaited.includes(list)}<span class="badge warn">needs rows</span>{/if}
          </a>
        {/each}
      </nav>
    {/if}
    {#if declared}
      {const awaitedBy = $derived(awaited.includes(declared.name) ? status.pending?.number : undefined)}
      {#key declared.name}<NamedList {app} spec={status.pending?.spec ?? spec} {declared} {awaitedBy} />{/key}
    {:else}
      <BlockLists {app} {spec} />
    {/if}
  {/snippet}
</Load>

<style>
  nav {
    flex-wrap: wrap;
    row-gap: 0;
  }
</style>
