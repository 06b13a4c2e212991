<!-- @component Warns of each learnt model that is held or off, or has lost its pinned training. -->
<script lang="ts">
  import { link } from '../../lib/router';
  import type { ModelStats } from './stats';

  const { app, models }: { app: string; models: ModelStats[] } = $props();
  // A model is listed once for each event that it scores.
  const histories = $derived(new Map(models.flatMap(({ history }) => (history ? [[history.name, history]] : []))));
  const trainings = $derived(link('model', { source: `app/${app}` }));
</script>

{#each histories as [name, { live, pin, holdReason }] (name)}
  {#if !live}
    <p class="notice bad">
      <strong>Model {name} is off:</strong>
      {holdReason}. Send correct labels, or accept one of its <a href={trainings}>trainings</a>.
    </p>
  {:else if pin && pin !== live}
    <p class="notice warn">
      <strong>Model {name} serves training {live},</strong> because the pinned training {pin} is no longer kept. Change or
      remove <code>pin</code> in the app’s file.
    </p>
  {:else if holdReason}
    <p class="notice warn">
      <strong>Model {name} is held at training {live}:</strong>
      {holdReason}. Undo wrong labels with <code>granary import undo</code>, or accept one of its newer
      <a href={trainings}>trainings</a>.
    </p>
  {/if}
{/each}
