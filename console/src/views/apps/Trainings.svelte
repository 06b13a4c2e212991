<!-- @component The kept trainings of a learnt model. An admin can accept one that is held. -->
<script lang="ts">
  import Confirm from '../../components/Confirm.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { callApps } from '../../lib/apps';
  import { share } from '../../lib/format';
  import { may } from '../../lib/roles';
  import type { ModelHistory, Training } from './stats';

  const { app, history, onaccepted }: { app: string; history: ModelHistory; onaccepted: () => void } = $props();
  const { name: model, trainings = [], live, baseline, pin, holdReason } = $derived(history);
  const mayAccept = $derived(Boolean(holdReason) && !pin && may('admin', `app/${app}`));
  let asked = $state.raw<Training>();

  function stateOf({ number, held }: Training) {
    if (number === live) return { name: pin === live ? 'pinned' : 'live', tone: 'good' };
    if (number === baseline) return { name: 'baseline', tone: 'muted' };
    if (pin && number > pin) return { name: 'shadow', tone: 'muted' };
    return held ? { name: 'held', tone: 'warn' } : undefined;
  }

  const accept = () => callApps('AcceptTraining', { app, model, training: asked!.number }).then(onaccepted);
</script>

<details class="rule" open={Boolean(holdReason)}>
  <summary class="pad">Trainings</summary>
  <Table rows={trainings.toReversed()} key={(t) => t.number}>
    {#snippet head()}
      <th>Training</th><th>Time</th><th class="number">True labels</th><th class="number">Would stop</th>
      {#if mayAccept}<th><span class="hidden">Actions</span></th>{/if}
    {/snippet}
    {#snippet row(training)}
      {const status = $derived(stateOf(training))}
      <tr>
        <td>
          {training.number}
          {#if status}<span class={['badge', status.tone]}>{status.name}</span>{/if}
        </td>
        <td class="muted"><Time at={training.trainTime} /></td>
        <td class="number">{share(training.positiveRate ?? 0)}</td>
        <td class="number">{share(training.stopShare ?? 0)}</td>
        {#if mayAccept}
          <td class="number">
            {#if training.held || !live}
              <button class="small" aria-label="Accept training {training.number}" onclick={() => (asked = training)}>
                Accept…
              </button>
            {/if}
          </td>
        {/if}
      </tr>
    {/snippet}
  </Table>
</details>

{#if asked}
  <Confirm
    title="Accept training {asked.number} of {model}?"
    verb="Accept"
    act={accept}
    onclose={() => (asked = undefined)}
  >
    <p>
      It would stop {share(asked.stopShare ?? 0)} of the recent events. It goes live at once, or the newest training does
      if it is similar, and later trainings are compared with it.
    </p>
  </Confirm>
{/if}
