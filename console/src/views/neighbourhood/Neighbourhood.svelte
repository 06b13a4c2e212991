<!-- @component The keys of a case, those linked to them within two steps, and their shares of frauds. -->
<script lang="ts">
  import { SvelteSet } from 'svelte/reactivity';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { count, percent } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { link } from '../../lib/router';
  import { appOf, type Case, entityLink } from '../review/cases';
  import Drawing from './Drawing.svelte';
  import { type Node, splitKey, suspiciousShare } from './graph';
  import { loadNeighbourhood } from './neighbourhood';

  const { of }: { of: Case } = $props();
  const { source, name, event, id, entities = [], state } = $derived(of);
  // The queue fetches its case every few seconds. Only another case or a new mark loads the drawing again.
  const subject = $derived(JSON.stringify({ source, event, id, entities, state }));
  const expanded = $derived.by(() => {
    void id; // another case starts with its hubs collapsed
    return new SvelteSet<string>();
  });
  const around = new Resource((signal) => loadNeighbourhood(JSON.parse(subject), [...expanded], signal));

  function toggle(key: string) {
    if (expanded.has(key)) expanded.delete(key);
    else expanded.add(key);
    around.reload(); // keeps the drawing, and so the focus, while it loads
  }
</script>

{#snippet card({ key, frauds, total, suspicious, collapsed, omitted, gap }: Node)}
  {const entity = $derived(splitKey(key))}
  {const others = $derived(around.value?.others.get(key))}
  {const href = $derived(entityLink(source, entity))}
  <p class="key">
    <span class="muted">{entity.name}</span>
    <svelte:element this={href ? 'a' : 'span'} class="clip" {href} title={entity.key}>{entity.key}</svelte:element>
  </p>
  <div class="row notes">
    {#if frauds}
      <span class={suspicious ? 'bad' : 'muted'}>
        <svelte:element this={suspicious ? 'strong' : 'span'}>{count(frauds, 'fraud')}</svelte:element>
        {#if total}in {total.exact ? '' : 'about '}{count(total.events, 'event')} of any outcome{:else if appOf(source)}(share
          unknown){/if}
      </span>
    {/if}
    {#if omitted}<span class="muted">{gap ? 'at least ' : ''}{count(omitted, 'more link')}</span>{/if}
    {#if others?.found || others?.more}
      <a href={link('review', { source, state: 'any', entity: entity.name, key: entity.key, case: name })}>
        {others.found ? `${others.more ? 'At least ' : ''}${count(others.found, 'other case')}` : 'Search older cases'}
      </a>
    {:else if others}
      <span class="muted">No other case</span>
    {/if}
    {#if collapsed || expanded.has(key)}
      <button class="small" aria-expanded={!collapsed} onclick={() => toggle(key)}>
        {collapsed ? 'Expand' : 'Collapse'} busy key
      </button>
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
          A line joins keys that shared an event. A key is red if at least {percent(suspiciousShare)} of its events are known
          frauds. Frauds are counted in marked cases and in the events that these keys store, so there may be more. These
          counts are as of now. A feature’s share is as of the decision, and leaves out stopped events, such as declined ones,
          until they have a label.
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
