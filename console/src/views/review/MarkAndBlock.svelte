<!-- @component The dialog that blocks some of a case's keys and marks it as fraud. -->
<script lang="ts">
  import { untrack } from 'svelte';
  import Confirm from '../../components/Confirm.svelte';
  import { Resource } from '../../lib/resource.svelte';
  import Duration from '../apps/Duration.svelte';
  import { changeList, Conflict, describePlace, getPlace, type Place } from '../apps/lists';
  import { appOf, type Case, type Details } from './cases';
  import { CaseChanged } from './verdicts.svelte';

  interface Props {
    /** Has the case as the reviewer has seen it. */
    details: Details;
    mark: (seen: Case) => Promise<unknown>;
    onblocked?: (c: Case) => void;
    onclose: () => void;
  }
  const { details, mark, onblocked, onclose }: Props = $props();
  // The dialog stays with the case that it opened for.
  const { case: c, keys = [] } = untrack(() => details);
  const owner = c.entities?.[0];
  // The other keys, such as a shop, may be shared with genuine customers.
  const choices = $state(keys.map((k) => ({ ...k, chosen: k.entity === owner?.name && k.key === owner.key })));
  let hours = $state(0);
  const app = appOf(c.source);
  const listed = new Resource((signal) => Promise.all(keys.map((k) => getPlace(app, k.entity, k.key, signal))));
  /** The keys' entries as the dialog shows them. A refusal replaces one. */
  let places: Place[] = $derived(listed.value ?? keys.map(() => null));

  let [seen, marked] = [c, false];
  const blocked: boolean[] = [];

  async function block(i: number) {
    const { entity: name, key } = keys[i];
    await changeList(app, { action: 'Block', name, key, seen: places[i] }, hours).catch((error: Error) => {
      if (error instanceof Conflict) places = places.with(i, error.present);
      error.message = `The case is marked as fraud, but the block of ${name} ${key} has failed. ${error.message}`;
      throw error;
    });
    blocked[i] = true;
  }

  // The mark comes first, so that nothing is blocked if a colleague has decided otherwise.
  async function act() {
    if (!choices.some((choice) => choice.chosen)) throw new Error('Choose a key to block.');
    if (!marked)
      await mark(seen).catch((error) => {
        if (error instanceof CaseChanged) seen = error.current;
        throw error;
      });
    marked = true;
    for (const [i, choice] of choices.entries()) if (choice.chosen && !blocked[i]) await block(i);
    onblocked?.(c);
  }
</script>

<Confirm title="Mark {c.id} as fraud and block its keys?" verb="Mark and block" {act} {onclose}>
  <p>The events of a blocked key get the blocked outcome, whatever the rules say.</p>
  <div class="stack tight" role="group" aria-label="Keys to block">
    {#each choices as choice, i (choice)}
      <label class="wrap">
        <input type="checkbox" bind:checked={choice.chosen} />
        <span><span class="muted">{choice.role}</span> <bdi>{choice.key}</bdi></span>
        {#if places[i]?.blocked}
          <span class="muted">It is {describePlace(places[i])}.</span>
        {:else if places[i]}
          <span class="warn">A block takes it off the allow list for good.</span>
        {/if}
      </label>
    {/each}
  </div>
  <Duration bind:hours />
</Confirm>

<style>
  input {
    flex: none;
  }
</style>
