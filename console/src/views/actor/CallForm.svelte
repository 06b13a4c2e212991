<!-- @component Calls one method of an actor, with a field for each of its parameters. -->
<script lang="ts">
  import { SvelteMap } from 'svelte/reactivity';
  import Json from '../../components/Json.svelte';
  import Problem from '../../components/Problem.svelte';
  import { type ActorName, callActors, type Method } from '../../lib/actors';
  import { ApiError, isTransient, messageOf, newEventId } from '../../lib/api';
  import { Action } from '../../lib/resource.svelte';
  import { argumentsOf, parseVerbatim } from './values';

  const { name, method, oncalled }: { name: ActorName; method: Method; oncalled: () => void } = $props();
  const parameters = $derived([...(method.required ?? []), ...(method.optional ?? [])]);
  const values = new SvelteMap<string, string>();
  let further = $state('');
  const args = $derived.by(() => {
    try {
      const given = parameters.map((parameter): [string, string] => [parameter, values.get(parameter) ?? '']);
      return { json: argumentsOf(given, method.open ? further : '') };
    } catch (error) {
      return { error };
    }
  });

  const action = new Action();
  let result = $state<string>();
  /** A call that may have taken effect. Its key is used again, unless the user edits the arguments. */
  let unconfirmed = $state.raw<{ requestId: string; json?: string }>();
  const repeats = $derived(unconfirmed !== undefined && unconfirmed.json === args.json);
  const rejected = $derived(action.error instanceof ApiError && action.error.details.reason === 'REJECTED');

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (action.busy || !args.json) return;
    const sent = repeats ? unconfirmed : { requestId: newEventId(), json: args.json };
    result = undefined;
    await action.run(async () => {
      result = (await callActors<{ json: string }>('CallActor', { ...name, method: method.name, ...sent })).json;
    });
    unconfirmed = isTransient(action.error) ? sent : undefined;
    oncalled();
  }
</script>

<form class="stack" onsubmit={submit}>
  {#each parameters as parameter (parameter)}
    {const required = $derived(method.required?.includes(parameter))}
    <label>
      <span class="clip">{parameter}</span>
      <input
        class="grow mono"
        autocomplete="off"
        spellcheck="false"
        placeholder={required ? '' : 'optional'}
        {required}
        oninput={(event) => values.set(parameter, event.currentTarget.value)}
      />
    </label>
  {/each}
  {#if method.open}
    <textarea
      aria-label="Further arguments"
      placeholder="Further arguments, as a JSON object"
      spellcheck="false"
      bind:value={further}></textarea>
  {/if}
  {#if parameters.length}<p class="muted">Enter each value as JSON. Any other text is sent as a string.</p>{/if}
  <Problem error={args.error} />
  <div class="row">
    <button class="primary" aria-disabled={action.busy || !args.json}>{repeats ? 'Repeat call' : 'Call'}</button>
    <bdi class="grow mono muted wrap">{args.json}</bdi>
  </div>
  <div aria-live="polite">
    {#if action.busy}
      <p class="muted">Waiting for the result…</p>
    {:else if rejected}
      <p class="notice warn"><strong>Rejected:</strong> <bdi>{messageOf(action.error)}</bdi></p>
    {:else if action.error}
      <Problem error={action.error} />
      {#if repeats}<p class="muted">Repeating the call gets its result, and does not run it twice.</p>{/if}
    {:else if result}
      <div class="notice">
        <strong>Result</strong>
        <Json verbatim value={parseVerbatim(result)} />
      </div>
    {/if}
  </div>
</form>

<style>
  label span {
    flex: 0 0 100px;
  }
</style>
