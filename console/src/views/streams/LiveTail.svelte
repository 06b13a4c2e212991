<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import { call } from '../../lib/api';
  import { typedKey } from '../../lib/keys';
  import { appNames, unusedSamples } from '../../lib/kinds';
  import { Resource } from '../../lib/resource.svelte';
  import { mayReadStream } from '../../lib/roles';
  import { param } from '../../lib/router';
  import { appStreams } from '../../lib/streams';
  import Messages from './Messages.svelte';

  type Named = { name: string }[];

  const names = new Resource(async (signal) => {
    const [{ streams = [] }, { topics = [] }, apps] = await Promise.all([
      call<{ streams?: Named }>('StreamService/List', {}, signal),
      call<{ topics?: Named }>('messaging.v1.TopicService/ListTopics', {}, signal),
      appNames(signal),
    ]);
    return [...streams, ...topics]
      .flatMap(({ name }) => (appStreams.includes(name) ? [name, ...apps.map((app) => `${name}/${app}`)] : name))
      .filter(mayReadStream)
      .sort();
  });
  const unused = new Resource(unusedSamples);
  const usual = (name: string) => name === 'fraud.alerts' || name.startsWith('app.decisions/');
  const name = $derived(param('stream') || (names.value?.findLast(usual) ?? names.value?.at(0)));
  const prefix = $derived(typedKey(param('prefix')));
</script>

<h1>Live feed</h1>
<Load from={names}>
  {#snippet children(options)}
    {#if name}
      <div class="row">
        <Choice label="Stream or topic" name="stream" value={name} {options} hidden={unused.value} />
        <Filter label="Key prefix" name="prefix" placeholder="Any" />
      </div>
      {#key `${name} ${prefix}`}<Messages {name} {prefix} />{/key}
    {:else}
      <p class="notice muted">You can read no stream or topic. Create one with <code>granary topic create</code>.</p>
    {/if}
  {/snippet}
</Load>
