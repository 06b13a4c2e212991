<script lang="ts">
  import { untrack } from 'svelte';
  import Copy from '../../components/Copy.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Json from '../../components/Json.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import Repeat from '../../components/Repeat.svelte';
  import { call, curl } from '../../lib/api';
  import { shortType } from '../../lib/format';
  import type { Int64, JsonObject, MessageType, Result } from '../../lib/messages';
  import { Action } from '../../lib/resource.svelte';
  import { param } from '../../lib/router';
  import type { Unconfirmed, Write } from '../../lib/unconfirmed.svelte';
  import Field from './Field.svelte';
  import { newDraft, parseJson, type Shape, toJson } from './schema';

  interface Props {
    grain: string;
    isQuery: boolean;
    type: MessageType;
    shape: Shape;
    unconfirmed: Unconfirmed;
  }
  const { grain, isQuery, type, shape, unconfirmed }: Props = $props();
  const method = $derived(isQuery ? 'GrainService/Query' : 'EventService/Ask');
  const atSeq = $derived(param('seq') || undefined);

  let draft = $state(untrack(() => newDraft(shape)));
  /** Set while the user edits JSON instead of the form. */
  let raw = $state<string>();
  let response = $state.raw<{ result?: Result; seq?: Int64; json?: JsonObject }>();
  const action = new Action();

  const entered = (): Write => ({
    name: type.name,
    json: JSON.stringify((raw === undefined ? toJson(shape, draft) : parseJson(raw)) ?? {}),
  });

  function request({ name, json }: Write, id?: string) {
    const message = { grain, type: name, json: JSON.parse(json) };
    return { ...(isQuery ? { ...message, atSeq } : { event: { ...message, id } }), format: 'STATE_FORMAT_JSON' };
  }

  const command = $derived.by(() => {
    try {
      return { text: curl(method, request(entered())) };
    } catch (error) {
      return { problem: `Invalid JSON: ${(error as Error).message}` };
    }
  });

  function toggleRaw() {
    const json = raw === undefined && command.text ? toJson(shape, draft) : {};
    const start = Object.keys(json ?? {}).length ? json : JSON.parse(type.example ?? '{}');
    raw = raw === undefined ? JSON.stringify(start, null, 2) : undefined;
  }

  const send = (write: Write) =>
    action.run(async () => {
      const attempt = (id?: string) => call<typeof response>(method, request(write, id));
      response = undefined;
      response = await (isQuery ? attempt() : unconfirmed.send(write, attempt));
    });

  function submit(event: SubmitEvent) {
    event.preventDefault();
    void send(entered());
  }
</script>

<div class="split">
  <Panel title={shortType(type.name)}>
    {#snippet tools()}<label>
        <input type="checkbox" checked={raw !== undefined} onchange={toggleRaw} /> Edit as JSON
      </label>{/snippet}
    <form class="pad stack" onsubmit={submit}>
      {#if raw === undefined}
        <Field {shape} bind:draft id="field" />
      {:else}
        <textarea aria-label="JSON" rows="10" spellcheck="false" bind:value={raw}></textarea>
      {/if}
      <Problem error={command.problem} />
      <div class="row">
        <button class="primary" disabled={!command.text}>{isQuery ? 'Run query' : 'Send event'}</button>
        {#if isQuery && atSeq}<span class="muted">On the state after event {atSeq}</span>{/if}
      </div>
    </form>
  </Panel>
  <div class="stack">
    {#if !isQuery}<Repeat {unconfirmed} noun="event" busy={action.busy} {send} />{/if}
    <Panel title="Response">
      <div aria-live="polite">
        {#if action.error}
          <div class="pad"><Problem error={action.error} /></div>
        {:else if response}
          {const seq = $derived(response.result?.seq)}
          <div class="pad stack">
            {#if seq}<p class="notice good">Applied as <GrainLink name={grain} {seq} text="event {seq}" />.</p>{/if}
            {#if response.json}<Json value={response.json} />{/if}
          </div>
        {:else}
          <p class="empty">{action.busy ? 'Waiting for the response…' : 'Nothing sent yet.'}</p>
        {/if}
      </div>
    </Panel>
    {#if command.text}
      <Panel title="Command">
        {#snippet tools()}<Copy small text={() => command.text!} />{/snippet}
        <pre class="pad muted">{command.text}</pre>
      </Panel>
    {/if}
  </div>
</div>
