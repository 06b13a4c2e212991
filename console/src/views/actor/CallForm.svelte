<!-- @component Calls one method of an actor, with a field for each of its parameters. -->
<script lang="ts">
  import { SvelteMap } from 'svelte/reactivity';
  import Json from '../../components/Json.svelte';
  import Problem from '../../components/Problem.svelte';
  import Repeat from '../../components/Repeat.svelte';
  import ScriptText from '../../components/ScriptText.svelte';
  import { actorKind, type ActorName, callActors, type Method } from '../../lib/actors';
  import { ApiError, messageOf } from '../../lib/api';
  import { Action } from '../../lib/resource.svelte';
  import { Unconfirmed, type Write } from '../../lib/unconfirmed.svelte';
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
  const unconfirmed = $derived(new Unconfirmed(`${actorKind}/${name.app}/${name.actor}/${name.key}`));
  const reason = $derived(action.error instanceof ApiError ? action.error.details.reason : undefined);

  const send = (write: Write) =>
    action.run(async () => {
      const request = { ...name, method: write.name, json: write.json };
      const attempt = (requestId: string) => callActors<{ json: string }>('CallActor', { ...request, requestId });
      result = undefined;
      result = (await unconfirmed.send(write, attempt).finally(oncalled)).json;
    });

  function submit(event: SubmitEvent) {
    event.preventDefault();
    if (args.json) void send({ name: method.name, json: args.json });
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
    <button class="primary" aria-disabled={action.busy || !args.json}>Call</button>
    <bdi class="grow mono muted wrap">{args.json}</bdi>
  </div>
  <div aria-live="polite">
    {#if action.busy}
      <p class="muted">Waiting for the result…</p>
    {:else if reason === 'REJECTED'}
      <p class="notice warn"><strong>Rejected:</strong> <bdi>{messageOf(action.error)}</bdi></p>
    {:else if reason === 'SCRIPT_FAILED' || reason === 'STEP_FAILED'}
      <p class="notice bad" role="alert"><ScriptText app={name.app} text={messageOf(action.error)} /></p>
    {:else if action.error}
      <Problem error={action.error} />
    {:else if result}
      <div class="notice">
        <strong>Result</strong>
        <Json verbatim value={parseVerbatim(result)} />
      </div>
    {/if}
  </div>
  <Repeat {unconfirmed} noun="call" busy={action.busy} {send} />
</form>

<style>
  label span {
    flex: 0 0 100px;
  }
</style>
