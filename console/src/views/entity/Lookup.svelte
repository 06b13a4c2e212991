<!-- @component Finds the keys of an app's entities. -->
<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { call } from '../../lib/api';
  import { entityGrain, entityKind, type Spec, splitEntity } from '../../lib/apps';
  import { integer } from '../../lib/format';
  import { splitGrain } from '../../lib/kinds';
  import type { Int64, Paged } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { go, link, param } from '../../lib/router';

  type Page = Paged & { grains?: { grain: string; seq: Int64; time: string }[] };

  const { app, spec }: { app: string; spec: Spec } = $props();
  const names = $derived(spec.entities?.map((e) => e.name) ?? []);
  const entity = $derived(param('entity') || names[0]);
  const format = $derived(spec.entities?.find((e) => e.name === entity)?.key.map((field) => field.name) ?? []);
  const stored = $derived(spec.entities?.find((e) => e.name === entity) ?? { name: entity });
  const prefix = $derived(splitGrain(entityGrain(app, stored, param('key'))).key);
  const pageToken = $derived(param('page'));
  const page = new Resource((signal) =>
    call<Page>('GrainService/List', { kind: entityKind, prefix, pageToken, pageSize: 50 }, signal),
  );

  function open(event: SubmitEvent & { currentTarget: HTMLFormElement }) {
    event.preventDefault();
    go(link('entity', { app, entity, key: String(new FormData(event.currentTarget).get('key')) }));
  }
</script>

<form class="row" role="search" onsubmit={open}>
  <Choice label="Entity" name="entity" value={entity} options={names} />
  <Filter label="Key" name="key" placeholder="{format.join('/')}, or its start" size={32} required />
  <button>Open</button>
</form>
<Panel title="Keys of {entity}">
  {#snippet tools()}<Pager next={page.value?.nextPageToken} />{/snippet}
  <Load from={page}>
    {#snippet children({ grains = [] })}
      <Table rows={grains} empty="No such key has an event.">
        {#snippet head()}<th>Key</th><th class="number">Records</th><th class="number">Last record</th>{/snippet}
        {#snippet row({ grain, seq, time })}
          {const found = $derived(splitEntity(splitGrain(grain).key))}
          <tr class="pick">
            <td class="wrap"><a href={link('entity', { ...found, entity })}>{found.key}</a></td>
            <td class="number">{integer(seq)}</td>
            <td class="number muted"><Time at={time} /></td>
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>
