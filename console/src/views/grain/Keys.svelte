<!-- @component Lists and opens the keys of one type of an app's entities or actors. -->
<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { call } from '../../lib/api';
  import { integer } from '../../lib/format';
  import { showKey, typedKey } from '../../lib/keys';
  import type { Int64, Paged } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { go, param } from '../../lib/router';

  type Page = Paged & { grains?: { grain: string; seq: Int64; time: string }[] };

  interface Props {
    /** In lower case, it is also the URL parameter of the chosen name. */
    label: string;
    name: string;
    names: string[];
    kind: string;
    /** The start of the grain keys of that name. */
    prefix: string;
    placeholder: string;
    empty: string;
    /** False if the user may not list the keys. */
    listed?: boolean;
    href: (key: string) => string;
  }
  const { label, name, names, kind, prefix, placeholder, empty, listed = true, href }: Props = $props();
  const wanted = $derived(prefix + typedKey(param('key')));
  const pageToken = $derived(param('page'));
  const allowed = $derived(listed);
  const page = new Resource(async (signal) =>
    allowed ? call<Page>('GrainService/List', { kind, prefix: wanted, pageToken, pageSize: 50 }, signal) : undefined,
  );

  function open(event: SubmitEvent & { currentTarget: HTMLFormElement }) {
    event.preventDefault();
    const key = typedKey(String(new FormData(event.currentTarget).get('key')));
    if (key) go(href(key));
  }
</script>

<form class="row" role="search" onsubmit={open}>
  <Choice {label} name={label.toLowerCase()} value={name} options={names} />
  <Filter label="Key" name="key" {placeholder} size={32} required />
  <button>Open</button>
</form>
{#if listed}
  <Panel title="Keys of {name}">
    {#snippet tools()}<Pager next={page.value?.nextPageToken} />{/snippet}
    <Load from={page}>
      {#snippet children({ grains = [] })}
        <Table rows={grains} key={({ grain }) => grain} {empty}>
          {#snippet head()}<th>Key</th><th class="number">Records</th><th class="number">Last record</th>{/snippet}
          {#snippet row({ grain, seq, time })}
            {const key = $derived(grain.slice(`${kind}/${prefix}`.length))}
            <tr class="pick">
              <td class="wrap"><a href={href(key)}>{showKey(key)}</a></td>
              <td class="number">{integer(seq)}</td>
              <td class="number muted"><Time at={time} /></td>
            </tr>
          {/snippet}
        </Table>
      {/snippet}
    </Load>
  </Panel>
{/if}
