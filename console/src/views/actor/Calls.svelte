<!-- @component An actor's calls, newest first, with their results, changes and effects. -->
<script lang="ts">
  import Json from '../../components/Json.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import ScriptText from '../../components/ScriptText.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { type ActorName, callActors } from '../../lib/actors';
  import type { Int64 } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import { amend, param } from '../../lib/router';

  interface Call {
    seq: Int64;
    time: string;
    caller: string;
    method?: string;
    json?: string;
    outcome: string;
    result?: string;
    reason?: string;
    version?: number;
    changes?: { operation: string; path?: string[]; json?: string }[];
    effects?: string[];
  }

  const { name, called, onpick }: { name: ActorName; called: number; onpick: () => void } = $props();
  const beforeSeq = $derived(param('page') || undefined);
  const page = new Resource(
    (signal) => {
      void called;
      return callActors<{ calls?: Call[]; nextBeforeSeq?: Int64 }>('ListActorCalls', { ...name, beforeSeq }, signal);
    },
    { every: 3, pausePerLoad: 10, keep: true },
  );
  const tones: Record<string, string> = { ok: 'good', rejected: 'warn', failed: 'bad' };

  /** One call can have thousands of lines. */
  const linesShown = 8;
  let expanded = $state<Int64>();

  const step = (part: string) => (/^\w+$/.test(part) ? `.${part}` : `[${JSON.stringify(part)}]`);
  const linesOf = ({ changes = [], effects = [] }: Call) => [
    ...changes.map(({ operation, path = [], json }) => {
      return `${operation} state${path.map(step).join('')}${json ? ` = ${json}` : ''}`;
    }),
    ...effects,
  ];
</script>

<Panel title="Calls">
  {#snippet tools()}<Pager next={page.value?.nextBeforeSeq} />{/snippet}
  <Load from={page}>
    {#snippet children({ calls = [] })}
      <Table stacked rows={calls} key={(call) => call.seq} empty="No call is stored.">
        {#snippet head()}
          <th>Record</th><th>Caller</th><th>Method</th><th>Result</th><th>Changes and effects</th>
        {/snippet}
        {#snippet row(call)}
          {const lines = $derived(linesOf(call))}
          {const shown = $derived(expanded === call.seq ? lines : lines.slice(0, linesShown))}
          <tr class={{ selected: call.seq === param('seq') }}>
            <td class="prose">
              <a href={amend({ seq: call.seq })} aria-label="State after record {call.seq}" onclick={onpick}>
                {call.seq}
              </a>
              <span class="muted"><Time at={call.time} /></span>
              {#if call.version}<div class="muted">version {call.version}</div>{/if}
            </td>
            <td class="wrap" data-label="Caller"><bdi>{call.caller}</bdi></td>
            <td class="wrap"><strong>{call.method}</strong><Json verbatim value={call.json ?? '{}'} /></td>
            <td class="wrap">
              <span class={['badge', tones[call.outcome] ?? 'muted']}>{call.outcome}</span>
              {#if call.outcome === 'failed'}
                <p class="mono"><ScriptText app={name.app} text={call.reason ?? ''} /></p>
              {:else}
                <Json verbatim value={call.result ?? call.reason ?? ''} />
              {/if}
            </td>
            <td class="wrap">
              {#each shown as line, i (i)}<Json verbatim value={line} />{/each}
              {#if shown.length < lines.length}
                <button class="small" onclick={() => (expanded = call.seq)}>Show all {lines.length}</button>
              {/if}
            </td>
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>

<style>
  td {
    vertical-align: top;
  }
</style>
