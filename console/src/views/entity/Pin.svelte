<!-- @component Shows and changes an item's row in a list of pinned positions. -->
<script lang="ts">
  import Problem from '../../components/Problem.svelte';
  import type { Spec } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import ChangeRow from '../apps/ChangeRow.svelte';
  import type { RowChange } from '../apps/list-rows';
  import { following, getListRows } from '../apps/lists';
  import type { Key } from './features';

  const { of, spec, list, rankings }: { of: Key; spec: Spec; list: string; rankings: string } = $props();
  const { app, key } = $derived(of);
  const declared = $derived(spec.lists?.find(({ name }) => name === list));
  const found = new Resource((signal) => getListRows({ app, list, find: key }, signal), following);
  const seen = $derived(found.value?.rows?.[0]);
  let change = $state.raw<RowChange>();
</script>

{#if seen}<span class="badge good">pinned to position {JSON.parse(seen.json).position ?? '–'} of {rankings}</span>{/if}
{#if found.value && may('analyst', `app/${app}`)}
  <button class="small" onclick={() => (change = { verb: 'Pin', key, seen, typed: seen ? [] : [['position', '1']] })}>
    Pin in {rankings}…
  </button>
  {#if seen}<button class="small" onclick={() => (change = { verb: 'Unpin', key, seen })}>Unpin…</button>{/if}
{/if}
<Problem error={found.error} retry={found.reload} />
{#if change && declared}
  <ChangeRow {app} {spec} {declared} {change} onclose={() => ((change = undefined), found.reload())}>
    {#if change.verb === 'Pin'}
      <p>
        It takes this position in every list of {rankings} whose filters it passes. If another pin has the position, one of
        them follows the other.
      </p>
    {:else}
      <p>Its score decides its position again.</p>
    {/if}
  </ChangeRow>
{/if}
