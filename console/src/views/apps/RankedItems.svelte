<!-- @component The items of a stored or previewed list, after what could not be used to rank them. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import Table from '../../components/Table.svelte';
  import { decimal } from '../../lib/format';
  import { link } from '../../lib/router';
  import { readingsOf } from '../entity/features';
  import { formatValue } from '../entity/values';
  import type { Ranking } from './ranking';

  interface Props {
    app: string;
    /** The entity of the items. */
    entity?: string;
    ranking: Ranking;
    labelsOf?: Snippet<[string]>;
    /** The introduction. */
    children: Snippet;
  }
  const { app, entity, ranking, labelsOf, children }: Props = $props();
  const { items = [], features = [], unavailable, failed } = $derived(ranking);
</script>

<div class="pad stack tight">
  {@render children()}
  {#if ranking.fallback}<p class="warn">A model was untrained or unavailable, so source.score ranked the items.</p>{/if}
  {#if unavailable}<p class="warn">Not read in time: {unavailable.join(', ')}.</p>{/if}
  {#if failed}<p class="warn">Failed for some candidate: {failed.join(', ')}.</p>{/if}
</div>
<Table stacked rows={items} empty="The list is empty.">
  {#snippet head()}<th>Position</th><th>Item</th><th class="number">Score</th><th>Source</th>{#if features.length}<th>
        Features
      </th>{/if}{/snippet}
  {#snippet row(item, i)}
    <tr>
      <td>{(ranking.offset ?? 0) + i + 1}</td>
      <td class="wrap">
        <a href={link('entity', { app, entity, key: item.key })}><bdi>{item.key}</bdi></a>
        {#if item.explored}<span class="badge muted">explored</span>{/if}
        {#if item.pinned}<span class="badge muted">pinned</span>{/if}
        {@render labelsOf?.(item.key)}
      </td>
      <td class="number" data-label="Score">{item.score === undefined ? '–' : decimal(item.score)}</td>
      <td data-label="Source">{item.source}</td>
      {#if features.length}<td class="wrap">
          <ul class="row">
            {#each readingsOf(features, item.row) as [name, { value, doubt }] (name)}
              <li>
                <span class="muted">{name}</span> <bdi>{formatValue(undefined, value)}</bdi>{doubt && ` (${doubt})`}
              </li>
            {/each}
          </ul>
        </td>{/if}
    </tr>
  {/snippet}
</Table>

<style>
  ul {
    gap: 0 14px;
  }
</style>
