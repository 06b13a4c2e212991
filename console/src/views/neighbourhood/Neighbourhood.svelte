<!-- @component The keys of a case, those linked to them within two steps, and their known frauds. -->
<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { count } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { link } from '../../lib/router';
  import { appOf, type Case, entityLink } from '../review/cases';
  import Drawing from './Drawing.svelte';
  import { type Node, splitKey } from './graph';
  import { loadNeighbourhood } from './neighbourhood';

  const { of }: { of: Case } = $props();
  const { source, name, event, id, entities = [], state } = $derived(of);
  // The queue fetches its case every few seconds. Only another case or a new mark loads the drawing again.
  const subject = $derived(JSON.stringify({ source, event, id, entities, state }));
  const around = new Resource((signal) => loadNeighbourhood(JSON.parse(subject), signal));
</script>

{#snippet card({ key, frauds, omitted, gap }: Node)}
  {const entity = $derived(splitKey(key))}
  {const others = $derived(around.value?.others.get(key))}
  <p class="key">
    <span class="muted">{entity.name}</span>
    <a class="clip" href={entityLink(source, entity)} title={entity.key}>{entity.key}</a>
  </p>
  <div class="row notes">
    {#if frauds}<span class="badge bad">{count(frauds, 'fraud')}</span>{/if}
    {#if omitted}<span class="muted">{gap ? 'at least ' : ''}{count(omitted, 'more link')}</span>{/if}
    {#if others?.found || others?.more}
      <a href={link('review', { source, state: 'any', entity: entity.name, key: entity.key, case: name })}>
        {others.found ? `${others.more ? 'At least ' : ''}${count(others.found, 'other case')}` : 'Search older cases'}
      </a>
    {:else if others}
      <span class="muted">No other case</span>
    {/if}
  </div>
{/snippet}

<Panel title="Neighbourhood">
  {#snippet tools()}<button class="small" onclick={around.reload}>Refresh</button>{/snippet}
  <Load from={around}>
    {#snippet children({ nodes, gaps })}
      <Drawing {nodes} {card} />
      {#if gaps.length}
        <div class="pad rule wrap">
          <p class="warn"><strong>Incomplete:</strong> links and frauds may be missing.</p>
          <ul class="muted">
            {#each gaps as gap (gap)}<li>{gap}</li>{/each}
          </ul>
        </div>
      {/if}
      {#if appOf(source)}
        <p class="pad rule muted">
          A line joins keys that shared an event. Frauds are counted in marked cases and in the events that these keys
          store.
        </p>
      {/if}
    {/snippet}
  </Load>
</Panel>

<style>
  .key {
    display: flex;
    gap: 6px;
  }
  .key span {
    flex: none;
    max-width: 50%;
    overflow: clip;
    text-overflow: ellipsis;
  }
  .notes {
    gap: 0 8px;
    font-size: 12px;
  }
  .notes a {
    min-height: 24px;
    line-height: 24px;
  }
</style>
