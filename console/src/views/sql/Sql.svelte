<script lang="ts">
  import { tick, untrack } from 'svelte';
  import Copy from '../../components/Copy.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import { call, curl } from '../../lib/api';
  import { integer } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { amend, go, isInternal, param } from '../../lib/router';
  import type { QueryResponse } from './result';
  import Result from './Result.svelte';
  import Schema from './Schema.svelte';
  import Starters from './Starters.svelte';
  import { listTables } from './tables';

  const method = 'sql.v1.SQLService/Query';
  const limits = [1000, 10_000, 100_000];
  const tables = new Resource(listTables);
  const inURL = $derived(param('q'));

  let sql = $derived(inURL);
  let maxRows = $state(limits.find((limit) => limit === Number(param('limit'))) ?? limits[0]);
  let editor: HTMLTextAreaElement;
  let running = $state<AbortController>();
  let seconds = $state(0);
  let response = $state.raw<QueryResponse>();
  let error = $state.raw<unknown>();

  function clear() {
    running?.abort();
    running = response = error = undefined;
  }

  async function execute() {
    clear();
    const { signal } = (running = new AbortController());
    seconds = 0;
    const timer = setInterval(() => seconds++, 1000);
    const outcome = await call<QueryResponse>(method, { sql, maxRows }, signal, 120).then(
      (response) => ({ response, error: undefined }),
      (error) => ({ response: undefined, error }),
    );
    clearInterval(timer);
    if (!signal.aborted) [response, error, running] = [outcome.response, outcome.error, undefined];
  }

  function run(statement = sql) {
    if (!statement.trim()) return;
    const same = statement === inURL;
    sql = statement;
    go(
      amend({ q: statement, limit: maxRows === limits[0] ? '' : String(maxRows), page: '' }),
      same ? 'replaceState' : 'pushState',
    );
    if (same) void execute();
  }

  // A link from elsewhere only fills the editor: another site must not be able to start a query.
  $effect(() => {
    if (inURL && isInternal()) untrack(() => void execute());
    return clear;
  });

  async function insert(text: string) {
    const at = editor.selectionStart;
    sql = sql.slice(0, at) + text + sql.slice(editor.selectionEnd);
    await tick();
    editor.focus();
    editor.setSelectionRange(at + text.length, at + text.length);
  }

  function onkeydown(event: KeyboardEvent) {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) run();
  }
</script>

<h1>SQL</h1>
<div class="split" style:--columns="270px 1fr">
  <Schema {tables} {insert} {run} />
  <div class="stack">
    <Panel title="Query">
      {#snippet tools()}
        {#if inURL}<a href="sql">Starter queries</a>{/if}
        <Copy small text={() => curl(method, { sql, maxRows })} />
      {/snippet}
      <div class="pad stack">
        <textarea
          aria-label="Statement"
          rows="6"
          spellcheck="false"
          autocapitalize="off"
          placeholder="One SELECT statement, in SQLite’s dialect"
          bind:this={editor}
          bind:value={sql}
          {onkeydown}></textarea>
        <div class="row">
          <button class="primary" onclick={() => run()}>Run</button>
          <span class="muted grow">Ctrl+Enter</span>
          <label>
            Row limit <select bind:value={maxRows}>
              {#each limits as limit (limit)}<option value={limit}>{integer(limit)}</option>{/each}
            </select>
          </label>
        </div>
      </div>
    </Panel>
    {#if response}
      <Result {response} />
    {:else if !inURL}
      <Starters {tables} />
    {:else}
      <Panel title="Result">
        {#if error}
          <div class="pad"><Problem {error} /></div>
        {:else if running}
          <p class="empty">Running for {seconds} s… <button class="small" onclick={clear}>Cancel</button></p>
        {:else}
          <p class="empty">Run the statement to see its result.</p>
        {/if}
      </Panel>
    {/if}
  </div>
</div>
