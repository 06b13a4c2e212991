<!-- @component Previews an app's list for a request, which records nothing. -->
<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { call } from '../../lib/api';
  import { callApps, entityGrain, entityKind, type Spec, splitEntity } from '../../lib/apps';
  import { decimal, words } from '../../lib/format';
  import { splitGrain } from '../../lib/kinds';
  import { Resource } from '../../lib/resource.svelte';
  import { amend, link, param } from '../../lib/router';
  import RankedItems from '../apps/RankedItems.svelte';
  import { rankedEntity, summarize } from '../apps/ranking';
  import { readingsOf } from '../entity/features';
  import { formatValue } from '../entity/values';
  import { explainMissing, inputsOf, type Preview, requestJson, visitorOf } from './preview';

  const { app, spec }: { app: string; spec: Spec } = $props();
  const rankings = $derived(spec.rank!);
  const rank = $derived(rankings.find((r) => r.name === param('event')) ?? rankings[0]);
  const event = $derived(rank.name);
  const entity = $derived(rankedEntity(spec, event));
  const inputs = $derived(inputsOf(spec, rank));
  const textOf = (name: string) => param(`field.${name}`).trim();
  const needsItems = $derived(rank.sources?.every((s) => s.name === 'request'));
  const required = $derived(inputs.filter((f) => f.required || (needsItems && f.name === 'items')));
  const lacking = $derived(
    required
      .map((f) => f.name)
      .filter((name) => !textOf(name))
      .join(', '),
  );
  const why = $derived(param('why').trim());
  const variants = $derived(rank.variants.map(({ name = '' }) => name));
  const variant = $derived(variants.includes(param('variant')) ? param('variant') : '');

  // The app is polled. Only another request or a changed file loads the list again.
  const subject = $derived(JSON.stringify({ name: app, members: inputs, spec }));
  const preview = new Resource(async (signal) => {
    if (lacking) return undefined;
    const { name, members } = JSON.parse(subject);
    const request = { app: name, event, json: requestJson(members, textOf), why: why ? [why] : [], variant };
    return callApps<Preview>('PreviewEvent', request, signal);
  });
  const features = $derived([...readingsOf(preview.value?.features ?? [], preview.value?.row)]);

  const visitor = $derived(visitorOf(spec, rank, inputs));
  const prefix = $derived(visitor && splitGrain(entityGrain(app, visitor.entity, textOf(visitor.field))).key);
  const visitors = new Resource(async (signal) => {
    if (!prefix) return [];
    const request = { kind: entityKind, prefix, pageSize: 10 };
    const { grains = [] } = await call<{ grains?: { grain: string }[] }>('GrainService/List', request, signal);
    return grains.map(({ grain }) => splitEntity(splitGrain(grain).key).key);
  });
</script>

{#snippet answer({ ranking, missing: [missing] = [] }: Preview)}
  {const index = $derived(ranking?.items?.findIndex(({ key }) => key === why) ?? -1)}
  <p>
    <a href={link('entity', { app, entity, key: why })}><bdi>{why}</bdi></a>
    {index < 0 ? 'is not in the list.' : `is in the list, at position ${index + 1}.`}
  </p>
  {#each missing ? explainMissing(missing, rank) : [] as { text, clause }, i (i)}
    <div>
      <p>{text}</p>
      {#if clause}<p class="mono muted">{clause}</p>{/if}
    </div>
  {/each}
  {#if missing?.score !== undefined}<p>Its score is {decimal(missing.score)}.</p>{/if}
{/snippet}

<div class="row">
  {#if rankings.length > 1}
    <Choice label="Ranking" name="event" value={event} options={rankings.map((r) => r.name)} />
  {/if}
  {#if variants.length > 1}
    <Choice label="Variant" name="variant" value={variant} options={['', ...variants]} text={(v) => v || 'As split'} />
  {/if}
  {#each inputs as { name, type } (name)}
    <Filter
      label={name}
      name="field.{name}"
      size={14}
      placeholder={type === 'TYPE_LIST' ? 'a, b, c' : words(type, 'TYPE_')}
    />
  {/each}
</div>
<div class="split" style:--columns="3fr 2fr">
  <Panel title="Recommended">
    {#snippet tools()}<button class="small" onclick={preview.reload}>Refresh</button>{/snippet}
    {#if lacking}
      <p class="empty">This request needs a value for {lacking}.</p>
    {:else}
      <Load from={preview}>
        {#snippet children({ ranking })}
          {#if ranking}
            <RankedItems {app} {entity} {ranking}>
              <p>Ranked by {summarize(ranking)}.</p>
              <p class="muted">This preview records no request and no impression.</p>
            </RankedItems>
          {:else}
            <p class="empty">The app returns no list for this request.</p>
          {/if}
        {/snippet}
      </Load>
    {/if}
  </Panel>
  <div class="stack">
    <Panel title="Why is an item missing?">
      <div class="pad stack tight">
        <Filter label="Item" name="why" placeholder="Key" />
        <div class="stack tight wrap prose" role="status">
          {#if why && preview.value}{@render answer(preview.value)}{/if}
        </div>
      </div>
    </Panel>
    {#if visitor && !visitors.value?.includes(textOf(visitor.field))}
      <Panel title="Keys of {visitor.entity.name}">
        {#snippet tools()}<span class="muted">The first by key; type to find others</span>{/snippet}
        <Load from={visitors}>
          {#snippet children(keys)}
            <Table rows={keys} empty="No such key has an event, so this is the list of a newcomer.">
              {#snippet head()}<th>Key</th>{/snippet}
              {#snippet row(key)}
                <tr class="pick">
                  <td class="wrap"><a href={amend({ [`field.${visitor.field}`]: key })}>{key}</a></td>
                </tr>
              {/snippet}
            </Table>
          {/snippet}
        </Load>
      </Panel>
    {:else if features.length}
      <Panel title="Features of the request">
        <Table rows={features}>
          {#snippet head()}<th>Feature</th><th>Value</th>{/snippet}
          {#snippet row([name, { value, doubt }])}
            <tr>
              <td class="wrap">{name}</td>
              <td class="wrap"><bdi>{formatValue(undefined, value)}</bdi>{doubt && ` (${doubt})`}</td>
            </tr>
          {/snippet}
        </Table>
      </Panel>
    {/if}
  </div>
</div>
