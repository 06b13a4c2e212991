<!-- @component Stops a pin of an unknown item, until the user says that the item is still to come. -->
<script lang="ts">
  import { callApps, rankingsOf, type Spec } from '../../lib/apps';
  import { count, shorten } from '../../lib/format';
  import type { FeatureRow, Value } from '../entity/features';

  const { app, spec, list }: { app: string; spec: Spec; list: string } = $props();
  const entity = $derived(
    spec.entities?.find(({ name }) => rankingsOf(spec, name).some(({ pin }) => pin === `lists.${list}`)),
  );
  /** A ranking pins nothing from a longer list. */
  const maxPins = 100;
  let unknown = $state.raw<string[]>([]);
  let anyway = $state(false);

  /** Throws if the list pins items, and a key has no catalogue row or, without a catalogue, no event. */
  export async function check(rows: { key: string }[], signal: AbortSignal) {
    if (!entity?.features || anyway) return;
    const keys = rows.slice(0, maxPins).map(({ key }) => key.trim());
    const features = entity.features.filter((f) => f.whole && !f.delisting).map(({ name }) => name);
    const request = { app, entity: entity.name, keys, features };
    const read = await callApps<{ rows: FeatureRow[] }>('GetFeatures', request, signal);
    const isSet = (v: Value) => (v.listValue ? v.listValue.values : Object.keys(v).length);
    // The counts and sums of an unknown key are 0.
    const showsItem = (v: Value) => isSet(v) && (features.length || Number(v.intValue ?? v.doubleValue) !== 0);
    unknown = keys.filter((_, i) => !read.rows[i].values?.some(showsItem));
    if (!unknown.length) return;
    const others = unknown.length > 1 ? `, nor for ${count(unknown.length - 1, 'other key')}` : '';
    throw new Error(`The app has no data for the ${entity.name} “${shorten(unknown[0], 80)}”${others}. Check the key.`);
  }
</script>

{#if unknown.length}
  <label class="wrap"><input type="checkbox" bind:checked={anyway} /> Pin anyway; the data will come later</label>
{/if}
