<script lang="ts">
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { listNames, type Spec } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { link, param } from '../../lib/router';
  import ChangeList from './ChangeList.svelte';
  import { following, getLists, type ListChange } from './lists';

  const { app, spec }: { app: string; spec: Spec } = $props();
  const names = $derived(listNames(spec));
  const [keyPrefix, pageToken] = $derived([param('key'), param('page')]);
  const page = new Resource((signal) => getLists({ app, keyPrefix, pageToken }, signal), following);
  const editable = $derived(may('analyst', `app/${app}`));
  let change = $state.raw<ListChange>();

  function add(event: SubmitEvent & { currentTarget: HTMLFormElement }) {
    event.preventDefault();
    const typed = Object.fromEntries(new FormData(event.currentTarget, event.submitter)) as unknown as ListChange;
    const seen = page.value?.entries?.find(({ name, key }) => name === typed.name && key === typed.key);
    change = { ...typed, seen: seen ?? null };
  }
</script>

{#if names.length && editable}
  <form class="row" onsubmit={add}>
    <select name="name" aria-label="Entity or field">
      {#each names as name (name)}<option>{name}</option>{/each}
    </select>
    <input name="key" aria-label="Key to list" placeholder="Key" autocomplete="off" spellcheck="false" required />
    <button name="action" value="Block">Block…</button>
    <button name="action" value="Allow">Allow…</button>
  </form>
{:else if !names.length}
  <p class="notice muted">The app ranks nothing and decides on no event with a key, so lists have no effect.</p>
{/if}
<Panel title="Blocked and allowed keys">
  {#snippet tools()}
    <Filter label="Find" name="key" placeholder="Key prefix" />
    <Pager next={page.value?.nextPageToken} />
  {/snippet}
  <Load from={page}>
    {#snippet children({ entries = [] })}
      <Table
        stacked
        rows={entries}
        key={(e) => `${e.name}/${e.key}`}
        empty={keyPrefix ? 'No such key is listed.' : 'No key is listed.'}
      >
        {#snippet head()}<th>Key</th><th>List</th><th>Ends</th>{#if editable}<th>
              <span class="hidden">Action</span>
            </th>{/if}{/snippet}
        {#snippet row({ name, key, blocked, expireTime, unused })}
          <tr>
            <td class="wrap">
              <span class="muted">{name}</span>
              {#if spec.entities?.some((e) => e.name === name)}
                <a href={link('entity', { app, entity: name, key })}>{key}</a>
              {:else}
                <bdi>{key}</bdi>
              {/if}
              {#if unused}<p class="warn">No effect: no decided event has such a key.</p>{/if}
            </td>
            <td><span class={['badge', blocked ? 'bad' : 'good']}>{blocked ? 'blocked' : 'allowed'}</span></td>
            <td class="muted" data-label="Ends">
              {#if expireTime}<Time at={expireTime} />{:else}never{/if}
            </td>
            {#if editable}<td class="number">
                <button
                  class="small"
                  aria-label="Unlist {name} {key}"
                  onclick={() => (change = { action: 'Unlist', name, key, seen: { blocked, expireTime } })}
                >
                  Unlist…
                </button>
              </td>{/if}
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>
{#if change}<ChangeList {app} {spec} {change} onclose={() => ((change = undefined), page.reload())} />{/if}
