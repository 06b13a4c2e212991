<script lang="ts">
  import { tick } from 'svelte';
  import { SvelteMap } from 'svelte/reactivity';
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import { sentence } from '../../lib/format';
  import { Action, Resource } from '../../lib/resource.svelte';
  import { amend, go, param, replace } from '../../lib/router';
  import Case from './Case.svelte';
  import * as api from './cases';
  import Rows from './Rows.svelte';

  /** Selects the first case once the page has loaded. */
  let wantsFirst = $state(!!param('transaction'));
  // Earlier releases linked to an alert by its account and transaction.
  if (param('transaction'))
    replace({ source: 'account', state: 'any', key: param('transaction'), account: '', transaction: '', at: '' });

  const [source, rule, outcome, key, entity, page, name] = $derived(
    ['source', 'rule', 'outcome', 'key', 'entity', 'page', 'case'].map(param),
  );
  const wanted = $derived(param('state') || 'open');
  const filter = $derived({ source, rule, outcome, key, entity, state: wanted === 'any' ? 0 : api.toState(wanted) });

  let partial = $state.raw<api.Page>();
  const list = new Resource(
    (signal) => api.fillPage(filter, page, signal, (found) => signal.aborted || (partial = found)),
    { every: 3, pausePerLoad: 5 },
  );
  const sources = new Resource(async (signal) => (await api.listCases({ pageSize: 1 }, signal)).sources);
  const details = new Resource(async (signal) => (name ? api.getCase(name, signal) : null), { every: 3 });
  const current = $derived(details.value?.case.name === name ? details.value.case : undefined);

  /** The cases that this reviewer has marked stay in the list, so that a mistake can be corrected. */
  const marked = new SvelteMap<string, api.Case>();
  $effect(() => {
    void [filter, page];
    partial = undefined;
    marked.clear();
  });
  const rows = $derived.by(() => {
    const found = new Map([...marked.values(), ...((list.value ?? partial)?.cases ?? [])].map((c) => [c.name, c]));
    return [...found.values()].map((c) => (c.name === current?.name ? current : c)).sort(api.newestFirst);
  });

  $effect(() => {
    if (!wantsFirst || !list.value) return;
    wantsFirst = false;
    void select(rows.at(0));
  });

  async function select(c?: api.Case) {
    if (!c) return;
    replace({ case: c.name });
    await tick();
    if (matchMedia('(width >= 1000px)').matches)
      document.querySelector('tr.pick.selected')?.scrollIntoView({ block: 'nearest' });
  }

  /** Another reviewer's mark may have taken the selected case out of the list. */
  function neighbours(of = rows.find((c) => c.name === name) ?? current) {
    const others = rows.filter((c) => c.name !== of?.name);
    const before = others.filter((c) => of && api.newestFirst(c, of) < 0);
    return { before, after: others.slice(before.length) };
  }

  const previous = () => select(neighbours().before.at(-1));

  function next(candidates = neighbours().after) {
    if (candidates.length || !list.value?.nextPageToken) return void select(candidates.at(0));
    go(amend({ page: list.value.nextPageToken, case: '' }));
    void tick().then(() => (wantsFirst = true));
  }

  const marking = new Action();
  let announcement = $state('');
  const mark = (as: api.Mark, c = current) =>
    c &&
    marking.run(async () => {
      await api.markCase(c.name, as);
      marked.set(c.name, { ...c, state: api.toState(as) });
      announcement = `Marked ${c.id} as ${as}.`;
      if (c.name === name) next(neighbours(c).after.filter((other) => wanted !== 'open' || api.isOpen(other)));
      if (c.name === name) details.reload();
      list.reload();
    });

  function onkeydown(event: KeyboardEvent) {
    const typing = (event.target as Element).closest('input, select, textarea');
    if (typing || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === 'j') next();
    else if (event.key === 'k') void previous();
    else if (event.key === 'f' && !event.repeat) void mark('fraud');
    else if (event.key === 'g' && !event.repeat) void mark('genuine');
  }

  const empty = $derived.by(() => {
    if (!list.value?.sources) return 'You can read no source of cases. That takes read:account or read:app/NAME.';
    if (wanted !== 'open' || rule || outcome || key || page) return 'No case matches these filters.';
    return 'No open cases. Decisions that are not approved appear here.';
  });
</script>

<svelte:window {onkeydown} />

<h1>Review queue</h1>
<div class="row filters">
  <Choice
    label="Source"
    name="source"
    value={source}
    options={['', ...(sources.value ?? [])]}
    text={(s) => s || 'All'}
  />
  <Choice label="State" name="state" value={wanted} options={['open', 'fraud', 'genuine', 'any']} text={sentence} />
  <Filter label="Outcome" name="outcome" list="outcomes" size={9} />
  <Filter label="Rule" name="rule" list="rules" size={11} />
  <Filter label={entity ? `Key of ${entity}` : 'Key or id'} name="key" size={12} />
  {#if source || rule || outcome || key || entity}<a href="review">Clear</a>{/if}
  <datalist id="outcomes">
    {#each new Set(rows.map((c) => c.outcome)) as value (value)}<option {value}></option>{/each}
  </datalist>
  <datalist id="rules">
    {#each new Set(rows.flatMap((c) => c.rule ?? [])) as value (value)}<option {value}></option>{/each}
  </datalist>
</div>

<div class="split" style:--columns="5fr 6fr">
  <div class="list">
    <Panel title="Cases">
      {#snippet tools()}<Pager next={list.value?.nextPageToken} />{/snippet}
      {#if partial && !list.value && !list.error}
        <Rows {rows} selected={name} empty="" />
        <p class="empty" role="status">Searching older cases…</p>
      {:else}
        <Load from={list}><Rows {rows} selected={name} {empty} /></Load>
      {/if}
    </Panel>
  </div>
  <div class={['stack', { selected: name }]}>
    <div class="row actions">
      <button class="bad" aria-disabled={!current} aria-keyshortcuts="f" onclick={() => mark('fraud')}>
        Mark as fraud <kbd aria-hidden="true">F</kbd>
      </button>
      <button class="good" aria-disabled={!current} aria-keyshortcuts="g" onclick={() => mark('genuine')}>
        Mark as genuine <kbd aria-hidden="true">G</kbd>
      </button>
      <span class="row steps">
        <button aria-keyshortcuts="k" onclick={previous}>Previous case <kbd aria-hidden="true">K</kbd></button>
        <button aria-keyshortcuts="j" onclick={() => next()}>Next case <kbd aria-hidden="true">J</kbd></button>
      </span>
    </div>
    <p class="hidden" role="status">{announcement}</p>
    <Problem error={marking.error} />
    {#if details.value}
      <Case details={details.value} />
    {:else}
      <Panel title="Decision">
        <Load from={details}><p class="empty">Select a case to see its reasons, or press J.</p></Load>
      </Panel>
    {/if}
  </div>
</div>

<style>
  .filters {
    gap: 8px 16px;
  }
  .actions,
  .steps {
    gap: 6px;
  }
  .steps {
    margin-left: auto;
  }
  kbd {
    margin-left: 2px;
    padding: 0 5px;
    border: 1px solid var(--edge);
    border-radius: 4px;
    color: var(--muted);
    font: 11px var(--mono);
  }
  @media (width >= 1000px) {
    .list {
      --table-height: calc(100vh - 170px);
      position: sticky;
      top: 14px;
    }
  }
  @media (width < 1000px) {
    .selected {
      order: -1;
    }
    .steps {
      margin-left: 0;
    }
    kbd {
      display: none;
    }
  }
</style>
