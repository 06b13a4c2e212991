<!-- @component One point of a grain's history: the event, what it changed, and the state after it. -->
<script lang="ts">
  import Copy from '../../components/Copy.svelte';
  import Json from '../../components/Json.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { curl, hasCode } from '../../lib/api';
  import { count } from '../../lib/format';
  import { get, getRequest, range } from '../../lib/journal';
  import { splitGrain } from '../../lib/kinds';
  import type { JsonObject } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { param, replace } from '../../lib/router';
  import { diff, excerpts } from './diff';
  import Plain from './Plain.svelte';
  import { inline, readable } from './readable';
  import Record from './Record.svelte';
  import { describeKind } from './schema';

  /** Seq 0 stands for the current state of a grain without history. */
  const { grain, seq }: { grain: string; seq: bigint } = $props();
  const maxChanges = 100;

  async function load(seq: bigint, signal: AbortSignal) {
    const request = getRequest(grain, seq ? { atSeq: String(seq) } : {});
    const [after, before, records] = await Promise.all([
      get(request, signal),
      seq ? get(getRequest(grain, { atSeq: String(seq - 1n) }), signal).catch(unlessExpired) : undefined,
      seq ? range(grain, seq, seq, signal) : [],
    ]);
    return { request, state: after.json ?? {}, before: before && (before.json ?? {}), record: records.at(0) };
  }

  function unlessExpired(error: unknown) {
    if (!hasCode(error, 'out_of_range')) throw error;
    return undefined;
  }

  const raw = $derived(param('raw') !== '');
  const schema = new Resource((signal) => describeKind(splitGrain(grain).kind, signal));

  /** Returns a message in plain form, unless the user wants raw JSON or its schema is unknown. */
  function plain(type: string | undefined, json: JsonObject) {
    const desc = raw ? undefined : schema.value?.registry.getMessage(type ?? '');
    return desc && readable(desc, json);
  }

  const moment = new Resource((signal) => load(seq, signal), { keep: true });
  export const isLoading = () => moment.loading;
</script>

<div class="moment">
  <Load from={moment}>
    {#snippet children({ request, state, record, before })}
      {const [old, shown] = $derived([before, state].map((json) => json && plain(schema.value?.state, json)))}
      {const changes = $derived(before && diff(old ?? before, shown ?? state))}
      <div class={record ? 'columns' : 'stack'}>
        {#if record}
          <div class="stack">
            <Record {grain} {record} {plain} />
            <Panel title="Changes">
              <Table
                rows={changes?.slice(0, maxChanges) ?? []}
                empty={!before
                  ? 'The previous state has expired.'
                  : diff(before, state).length
                    ? 'The change shows only in the raw JSON.'
                    : 'The state did not change.'}
              >
                {#snippet head()}<th>Field</th><th>Before and after</th>{/snippet}
                {#snippet row(change)}
                  {const [before, after] = $derived(excerpts(change, shown && inline))}
                  <tr class={{ mono: !shown }}>
                    <td class="wrap">{change.path}</td>
                    <td class="wrap">
                      {#if before}<del class="bad">{after ? '' : '− '}{before}</del>{/if}
                      {#if before && after}<span class="muted">→</span>{/if}
                      {#if after}<ins class="good">{before ? '' : '+ '}{after}</ins>{/if}
                    </td>
                  </tr>
                {/snippet}
              </Table>
              {#if changes && changes.length > maxChanges}
                <p class="pad rule muted">And {count(changes.length - maxChanges, 'more change')}.</p>
              {/if}
            </Panel>
          </div>
        {/if}
        <Panel title="State">
          {#snippet tools()}
            <label>
              <input type="checkbox" checked={raw} onchange={() => replace({ raw: raw ? '' : '1' })} /> Raw JSON
            </label>
            <Copy small label="Copy JSON" text={() => JSON.stringify(state, null, 2)} />
            <Copy small text={() => curl('GrainService/Get', request)} />
          {/snippet}
          {#if !Object.keys(state).length}
            <p class="empty">The state is empty.</p>
          {:else}
            <div class="pad">
              {#if shown}<Plain value={shown} />{:else}<Json value={state} />{/if}
            </div>
          {/if}
        </Panel>
      </div>
    {/snippet}
  </Load>
</div>

<style>
  .moment {
    container-type: inline-size;
  }
  .columns {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    align-items: start;
    gap: 14px;
  }
  @container (width > 700px) {
    .columns {
      grid-template-columns: minmax(0, 6fr) minmax(0, 5fr);
    }
  }
  td {
    padding-block: 3px;
  }
  td:first-child {
    width: 42%;
  }
  ins,
  del {
    display: inline-block;
    text-decoration: none;
    unicode-bidi: isolate;
  }
</style>
