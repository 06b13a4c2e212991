<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { call } from '../../lib/api';
  import { integer, sentence } from '../../lib/format';
  import { listKinds, splitGrain } from '../../lib/kinds';
  import type { Int64, Paged } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { go, link, param } from '../../lib/router';

  type Page = Paged & { grains?: { grain: string; seq: Int64; time: string }[] };

  const kinds = new Resource(listKinds);
  const names = $derived(kinds.value?.map((k) => k.name) ?? []);

  /** A pasted "kind/key" overrides the chosen kind. */
  function target(text: string) {
    const typed = splitGrain(text);
    return text.includes('/') && names.includes(typed.kind) ? typed : { kind: param('kind') || names[0], key: text };
  }
  const { kind, key: prefix } = $derived(target(param('key')));
  const pageToken = $derived(param('page'));
  const page = new Resource(async (signal) =>
    kind ? call<Page>('GrainService/List', { kind, prefix, pageToken, pageSize: 50 }, signal) : undefined,
  );

  function open(event: SubmitEvent & { currentTarget: HTMLFormElement }) {
    event.preventDefault();
    const { kind, key } = target(String(new FormData(event.currentTarget).get('key')));
    go(link('grain', { name: `${kind}/${key}` }));
  }
</script>

<h1>Grains</h1>
<Load from={kinds}>
  {#snippet children(all)}
    <form class="row" role="search" onsubmit={open}>
      <Choice label="Kind" name="kind" value={kind} options={names} />
      <Filter label="Key" name="key" placeholder="Prefix, key or kind/key" size={32} required />
      <button>Open</button>
    </form>
    <Panel title={kind}>
      {#snippet tools()}
        <span class="muted">{sentence(all.find((k) => k.name === kind)?.description ?? '')}</span>
        <Pager next={page.value?.nextPageToken} />
      {/snippet}
      <Load from={page}>
        {#snippet children({ grains = [] })}
          <Table
            rows={grains}
            empty={prefix
              ? `No key starts with “${prefix}”. Open it to send its first event.`
              : 'This kind has no grains yet.'}
          >
            {#snippet head()}<th>Grain</th><th class="number">Events</th><th class="number">Last event</th>{/snippet}
            {#snippet row({ grain, seq, time })}
              <tr class="pick">
                <td class="wrap"><GrainLink name={grain} /></td>
                <td class="number">{integer(seq)}</td>
                <td class="number muted"><Time at={time} /></td>
              </tr>
            {/snippet}
          </Table>
        {/snippet}
      </Load>
    </Panel>
  {/snippet}
</Load>
