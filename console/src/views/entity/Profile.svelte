<!-- @component One key of an entity: its place on the lists, its features and its events. -->
<script lang="ts">
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { decidedNames, entityGrain, type EntitySpec, listNames, rankingsOf, type Spec } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { param } from '../../lib/router';
  import ChangeList from '../apps/ChangeList.svelte';
  import { following, getPlace, indirectEntries, type ListChange } from '../apps/lists';
  import { featureText, isUnconverted, unitOf } from '../review/units';
  import Events from './Events.svelte';
  import { describe, type Key, readFeatures } from './features';
  import LastRow from './LastRow.svelte';
  import { currencyOfEvent } from './members';
  import Pin from './Pin.svelte';
  import { recentEvents } from './recent';
  import Trends from './Trends.svelte';

  const { of, spec, entity }: { of: Key; spec: Spec; entity: EntitySpec } = $props();
  const features = $derived(entity.features ?? []);
  const listable = $derived(listNames(spec).includes(entity.name));
  const decided = $derived(decidedNames(spec).includes(entity.name));
  const rankings = $derived(rankingsOf(spec, entity.name));
  const grain = $derived(entityGrain(of.app, entity, of.key));
  const pageToken = $derived(param('page'));

  const current = new Resource((signal) => readFeatures(of, signal), { every: 5 });
  const recent = new Resource((signal) => recentEvents(of.app, grain, pageToken, signal));
  // Features add up amounts without conversion, so they get a currency only if the recent events agree on one.
  const currencies = $derived.by(() => {
    const stored = recent.value?.events.flatMap((e) => e.stored ?? []) ?? [];
    return [...new Set(stored.map(({ type, json }) => currencyOfEvent(spec, type, json)).filter(Boolean))];
  });
  const currency = $derived(currencies.length === 1 ? currencies[0] : '');
  const listed = new Resource(
    async (signal) => (listable ? getPlace(of.app, of.entity, of.key, signal) : undefined),
    following,
  );
  const covered = new Resource((signal) => indirectEntries(of.app, entity, of.key, signal), following);
  let change = $state.raw<ListChange>();
  const offer = (action: ListChange['action']) =>
    (change = { action, name: of.entity, key: of.key, seen: listed.value ?? null });
</script>

<div class="row">
  {#if listed.value !== undefined}
    {const entry = $derived(listed.value)}
    <span class={['badge', !entry ? 'muted' : entry.blocked ? 'bad' : 'good']} role="status">
      {const absent = $derived(covered.value?.length ? 'no entry of its own' : decided ? 'not listed' : 'not blocked')}
      {!entry ? absent : entry.blocked ? 'blocked' : 'allowed'}
      {#if entry?.expireTime}until <Time at={entry.expireTime} />{/if}
    </span>
    {#each covered.value ?? [] as text (text)}<span class="warn wrap">{text}</span>{/each}
    {#if may('analyst', `app/${of.app}`)}
      <button class="small" onclick={() => offer(entry?.blocked ? 'Unlist' : 'Block')}>
        {entry?.blocked ? 'Unlist' : 'Block'}…
      </button>
      {#if decided}
        <button class="small" onclick={() => offer(entry && !entry.blocked ? 'Unlist' : 'Allow')}>
          {entry && !entry.blocked ? 'Unlist' : 'Allow'}…
        </button>
      {/if}
    {/if}
  {/if}
  {#each new Set(rankings.flatMap((r) => r.pin ?? [])) as pin (pin)}
    {const names = $derived(rankings.filter((r) => r.pin === pin).map((r) => r.name))}
    <Pin {of} {spec} list={pin.replace('lists.', '')} rankings={names.join(', ')} />
  {/each}
  <GrainLink name={grain} text="Raw grain" />
</div>
<Problem error={listed.error} retry={listed.reload} />
<Problem error={covered.error} retry={covered.reload} />
{#if change}
  <ChangeList app={of.app} {spec} {change} onclose={() => ((change = undefined), listed.reload(), covered.reload())} />
{/if}

{#each features.filter((f) => f.delisting) as { event } (event)}<LastRow {of} {spec} {event} {features} />{/each}

<Panel title="Features now">
  <Load from={current}>
    {#snippet children(readings)}
      <Table rows={features} empty="This entity has no features.">
        {#snippet head()}<th>Feature</th><th>Value</th><th>Definition</th>{/snippet}
        {#snippet row(feature)}
          {const reading = $derived(readings.get(feature.name))}
          <tr>
            <td>{feature.name}</td>
            <td class="wrap">
              <bdi>{reading ? featureText(feature, spec, reading.value, currency) : '–'}</bdi>
              {#if reading?.doubt}<span class="badge warn">{reading.doubt}</span>{/if}
              {#if currencies.length > 1 && isUnconverted(unitOf(feature, spec))}
                <span class="badge warn">mixes {currencies.join(', ')} without conversion</span>
              {/if}
            </td>
            <td class="wrap muted">{describe(feature)}</td>
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>

<Panel title="Recent events">
  {#snippet tools()}
    <button class="small" onclick={recent.reload}>Refresh</button>
    <Pager next={recent.value?.next} />
  {/snippet}
  <Load from={recent}>
    {#snippet children({ events })}<Events {of} {spec} {entity} {events} />{/snippet}
  </Load>
</Panel>

{#if recent.value?.events.length && current.value}
  <Trends {of} {spec} {currency} {features} events={recent.value.events} records={recent.value.records} />
{/if}
