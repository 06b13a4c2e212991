<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import { shortType } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { param } from '../../lib/router';
  import { Unconfirmed } from '../../lib/unconfirmed.svelte';
  import Form from './Form.svelte';
  import { describeKind, messageShape } from './schema';

  const { grain, kind, isQuery }: { grain: string; kind: string; isQuery: boolean } = $props();

  const schema = new Resource(async (signal) => {
    const { events, queries, registry, idWindow } = await describeKind(kind, signal);
    const permitted = events?.filter(({ adminOnly }) => !adminOnly || may('admin', kind));
    return {
      types: (isQuery ? queries : permitted) ?? [],
      registry,
      unconfirmed: new Unconfirmed(grain, parseFloat(idWindow)),
    };
  });
  const chosen = $derived(param('type'));
</script>

<Load from={schema}>
  {#snippet children({ types, registry, unconfirmed })}
    {const type = $derived(types.find(({ name }) => chosen === name || chosen === shortType(name)) ?? types.at(0))}
    {#if type}
      <Choice label="Type" name="type" value={type.name} options={types.map((t) => t.name)} text={shortType} />
      {#key type}<Form
          {grain}
          {isQuery}
          {type}
          {unconfirmed}
          shape={messageShape(registry.getMessage(type.name)!)}
        />{/key}
    {:else}
      <p class="notice muted">The kind {kind} has no {isQuery ? 'queries' : 'events that you may send'}.</p>
    {/if}
  {/snippet}
</Load>
