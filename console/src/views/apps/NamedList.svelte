<!-- @component Shows and edits the rows of a named list. -->
<script lang="ts">
  import Confirm from '../../components/Confirm.svelte';
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import type { ListSpec, Spec } from '../../lib/apps';
  import { count } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { param } from '../../lib/router';
  import { fieldsOf } from '../review/cases';
  import ChangeRow from './ChangeRow.svelte';
  import { finishUpload, type ListState, type RowChange } from './list-rows';
  import { Conflict, following, getListRows } from './lists';
  import ReplaceList from './ReplaceList.svelte';

  interface Props {
    app: string;
    spec: Spec;
    declared: ListSpec;
    /** The number of the pending version, if that waits for the list's rows. */
    awaitedBy?: number;
  }
  const { app, spec, declared, awaitedBy }: Props = $props();
  const { name: list, cidr, columns = [] } = $derived(declared);
  const [find, pageToken] = $derived([param('key'), param('page')]);
  const page = new Resource((signal) => getListRows({ app, list, find, pageToken }, signal), following);
  const editable = $derived(may('analyst', `app/${app}`));
  const verbs: RowChange['verb'][] = $derived(columns.length ? ['Edit', 'Remove'] : ['Remove']);
  // Each dialog keeps the state that the page showed when it opened.
  let change = $state.raw<RowChange>();
  let replacing = $state.raw<ListState>();
  let clearing = $state.raw<ListState>();
  let report = $state('');
  let form = $state<HTMLFormElement>();

  function add(event: SubmitEvent) {
    event.preventDefault();
    const { key, ...values } = Object.fromEntries(new FormData(form)) as Record<string, string>;
    const typed = Object.entries(values).filter(([, value]) => value.trim());
    change = { verb: 'Add', key, typed, seen: page.value?.rows?.find((row) => row.key === key.trim()) };
  }

  function changed() {
    report = '';
    if (change?.verb === 'Add') form?.reset();
  }

  const leaveEmpty = () =>
    finishUpload(app, list, clearing!).catch((error) => {
      throw error instanceof Conflict ? new Error('Someone else has loaded the list. It keeps those rows.') : error;
    });

  function close() {
    change = replacing = clearing = undefined;
    page.reload();
  }
</script>

{#if awaitedBy}
  <div class="notice warn row">
    <p class="grow">Version {awaitedBy} waits for the rows of this list. Load them all at once, from a file.</p>
    {#if editable && page.value && !page.value.size}
      <button class="small" onclick={() => (clearing = page.value)}>Leave it empty…</button>
    {/if}
  </div>
{/if}
{#if editable}
  <form class="row" autocomplete="off" spellcheck="false" onsubmit={add} bind:this={form}>
    <input name="key" aria-label="Key to add" placeholder={cidr ? 'Address or range' : 'Key'} required />
    {#each columns as { name } (name)}<input {name} aria-label={name} placeholder={name} />{/each}
    <button>Add…</button>
    <button type="button" disabled={!page.value} onclick={() => ((replacing = page.value), (report = ''))}>
      Replace from a file…
    </button>
  </form>
{/if}
{#if report}<p class="notice good" role="status">{report}</p>{/if}
<Panel title="Rows">
  {#snippet tools()}
    {#if page.value}<span class="muted">{count(page.value.size ?? 0, 'row')}</span>{/if}
    <Filter label="Look up" name="key" placeholder={cidr ? 'Address' : 'Whole key'} />
    <Pager next={page.value?.nextPageToken} />
  {/snippet}
  <Load from={page}>
    {#snippet children({ rows = [] })}
      <Table stacked {rows} key={(r) => r.key} empty={find ? 'No row matches.' : 'The list is empty.'}>
        {#snippet head()}
          <th>Key</th>
          {#each columns as { name } (name)}<th>{name}</th>{/each}
          {#if editable}<th><span class="hidden">Action</span></th>{/if}
        {/snippet}
        {#snippet row({ key, json })}
          {const values = $derived(new Map(fieldsOf(json)))}
          <tr>
            <td class="wrap"><bdi>{key}</bdi></td>
            {#each columns as { name } (name)}
              <td class="wrap" data-label={name}><bdi>{values.get(name) ?? '–'}</bdi></td>
            {/each}
            {#if editable}<td class="number">
                {#each verbs as verb (verb)}
                  <button
                    class="small"
                    aria-label="{verb} {key}"
                    onclick={() => (change = { verb, key, seen: { key, json } })}
                  >
                    {verb}…
                  </button>
                {/each}
              </td>{/if}
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>
{#if change}
  <ChangeRow {app} {spec} {declared} {change} ondone={changed} onclose={close}>
    <p>The rules that use {list} see the change at once.</p>
  </ChangeRow>
{:else if replacing}
  <ReplaceList {app} {spec} {declared} opened={replacing} ondone={(text) => (report = text)} onclose={close} />
{:else if clearing}
  <Confirm title="Leave {list} empty?" verb="Leave empty" act={leaveEmpty} onclose={close}>
    <p>The backfill then computes its features with an empty list. Rows that you add later do not change them.</p>
  </Confirm>
{/if}

<style>
  td button + button {
    margin-left: 6px;
  }
</style>
