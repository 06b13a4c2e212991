<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import { call } from '../../lib/api';
  import { shortType } from '../../lib/format';
  import type { Kind } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { param } from '../../lib/router';
  import Form from './Form.svelte';
  import { messageShape, parseDescriptors } from './schema';

  const { grain, kind, isQuery }: { grain: string; kind: string; isQuery: boolean } = $props();

  const schema = new Resource(async (signal) => {
    const described = await call<{ kind: Kind; fileDescriptorSet: string }>('KindService/Describe', { kind }, signal);
    const types = (isQuery ? described.kind.queries : described.kind.events) ?? [];
    return { types, registry: parseDescriptors(described.fileDescriptorSet) };
  });
  const chosen = $derived(param('type'));
</script>

<Load from={schema}>
  {#snippet children({ types, registry })}
    {const type = $derived(types.find(({ name }) => chosen === name || chosen === shortType(name)) ?? types.at(0))}
    {#if type}
      <Choice label="Type" name="type" value={type.name} options={types.map((t) => t.name)} text={shortType} />
      {#key type}<Form {grain} {isQuery} {type} shape={messageShape(registry.getMessage(type.name)!)} />{/key}
    {:else}
      <p class="notice muted">The kind {kind} has no {isQuery ? 'queries' : 'events'}.</p>
    {/if}
  {/snippet}
</Load>
