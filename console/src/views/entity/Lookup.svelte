<!-- @component Finds the keys of an app's entities. -->
<script lang="ts">
  import { entityGrain, entityKind, type Spec } from '../../lib/apps';
  import { splitGrain } from '../../lib/kinds';
  import { link, param } from '../../lib/router';
  import Keys from '../grain/Keys.svelte';

  const { app, spec }: { app: string; spec: Spec } = $props();
  const names = $derived(spec.entities?.map((e) => e.name) ?? []);
  const entity = $derived(param('entity') || names[0]);
  const declared = $derived(spec.entities?.find((e) => e.name === entity));
  const format = $derived(declared?.key.map((field) => field.name) ?? []);
</script>

<Keys
  label="Entity"
  name={entity}
  {names}
  kind={entityKind}
  prefix={splitGrain(entityGrain(app, declared ?? { name: entity }, '')).key}
  placeholder="{format.join('/')}, or its start"
  empty="No such key has an event."
  href={(key) => link('entity', { app, entity, key })}
/>
