<script lang="ts">
  import type { Spec } from '../../lib/apps';
  import { link, param } from '../../lib/router';
  import BlockLists from './BlockLists.svelte';
  import NamedList from './NamedList.svelte';

  const { app, spec }: { app: string; spec: Spec } = $props();
  const declared = $derived(spec.lists?.find(({ name }) => name === param('list')));
</script>

{#if spec.lists}
  <nav class="tabs" aria-label="Lists">
    <a href={link('app', { name: app, tab: 'lists' })} aria-current={!declared}>Block and allow</a>
    {#each spec.lists as { name: list } (list)}
      <a href={link('app', { name: app, tab: 'lists', list })} aria-current={list === declared?.name}>{list}</a>
    {/each}
  </nav>
{/if}
{#if declared}
  {#key declared.name}<NamedList {app} {declared} />{/key}
{:else}
  <BlockLists {app} {spec} />
{/if}
