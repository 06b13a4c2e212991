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
  import { Resource } from '../../lib/resource.svelte';
  import { diff, excerpts } from './diff';
  import Record from './Record.svelte';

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
    const state = after.json ?? {};
    return { request, state, record: records.at(0), changes: before && diff(before.json ?? {}, state) };
  }

  function unlessExpired(error: unknown) {
    if (!hasCode(error, 'out_of_range')) throw error;
    return undefined;
  }

  const moment = new Resource((signal) => load(seq, signal), { keep: true });
  export const isLoading = () => moment.loading;
</script>

<div class="moment">
  <Load from={moment}>
    {#snippet children({ request, state, record, changes })}
      <div class={record ? 'columns' : 'stack'}>
        {#if record}
          <div class="stack">
            <Record {record} />
            <Panel title="Changes">
              <Table
                rows={changes?.slice(0, maxChanges) ?? []}
                empty={changes ? 'The state did not change.' : 'The previous state has expired.'}
              >
                {#snippet head()}<th>Field</th><th>Before and after</th>{/snippet}
                {#snippet row(change)}
                  {const [before, after] = $derived(excerpts(change))}
                  <tr class="mono">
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
            <Copy small label="Copy JSON" text={() => JSON.stringify(state, null, 2)} />
            <Copy small text={() => curl('GrainService/Get', request)} />
          {/snippet}
          {#if Object.keys(state).length}<div class="pad"><Json value={state} /></div>{:else}<p class="empty">
              The state is empty.
            </p>{/if}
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
