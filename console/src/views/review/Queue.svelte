<script lang="ts">
  import { tick, untrack } from 'svelte';
  import { SvelteMap, SvelteSet } from 'svelte/reactivity';
  import Choice from '../../components/Choice.svelte';
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import { count, sentence } from '../../lib/format';
  import { Action, Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { amend, go, param, replace } from '../../lib/router';
  import Case from './Case.svelte';
  import * as api from './cases';
  import MarkAndBlock from './MarkAndBlock.svelte';
  import { Note } from './note.svelte';
  import { compareCases, orderRequest } from './order';
  import Rows from './Rows.svelte';
  import Totals from './Totals.svelte';

  /** Selects the first case once the page has loaded. */
  let wantsFirst = $state(!!param('transaction'));
  // Earlier releases linked to an alert by its account and transaction.
  if (param('transaction'))
    replace({ source: 'account', state: 'any', key: param('transaction'), account: '', transaction: '', at: '' });

  const [source, rule, outcome, key, entity, page, name] = $derived(
    ['source', 'rule', 'outcome', 'key', 'entity', 'page', 'case'].map(param),
  );
  const states = ['open', 'fraud', 'genuine', 'failed', 'dismissed', 'any'];
  const wanted = $derived(param('state') || 'open');
  const filter = $derived({ source, rule, outcome, key, entity, state: wanted === 'any' ? 0 : api.toState(wanted) });

  // A text keeps its identity when another parameter changes, so selecting a case does not load the list again.
  const orderText = $derived(JSON.stringify(orderRequest()));
  const order: ReturnType<typeof orderRequest> = $derived(JSON.parse(orderText));

  let partial = $state.raw<api.Page>();
  const list = new Resource(
    (signal) => api.fillPage({ ...filter, ...order }, page, signal, (found) => signal.aborted || (partial = found)),
    { every: 3, pausePerLoad: 5 },
  );
  // The first totals build an index, so the newest cases do not wait for them.
  const separateTotals = new Resource(
    async (signal) => {
      if (order.totals) return undefined;
      return api.listCases({ ...filter, totals: true, pageSize: 1 }, signal).catch(() => null);
    },
    { every: 3, pausePerLoad: 5 },
  );
  const totals = $derived.by(() => {
    const response = order.totals ? list.value : separateTotals.value;
    return response && (response.totals ?? []);
  });
  const sources = new Resource(async (signal) => (await api.listCases({ pageSize: 1 }, signal)).sources);
  const details = new Resource(async (signal) => (name ? api.getCase({ name }, signal) : null), { every: 3 });
  const current = $derived(details.value?.case.name === name ? details.value.case : undefined);

  /** The cases that this reviewer has marked stay in the list, so that a mistake can be corrected. */
  const marked = new SvelteMap<string, api.Case>();
  const checked = new SvelteSet<string>();
  $effect(() => {
    void [filter, order, page];
    partial = undefined;
    marked.clear();
    checked.clear();
  });
  const rows = $derived.by(() => {
    const found = new Map([...marked.values(), ...((list.value ?? partial)?.cases ?? [])].map((c) => [c.name, c]));
    return [...found.values()].map((c) => (c.name === current?.name ? current : c)).sort(compareCases);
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
    const before = others.filter((c) => of && compareCases(c, of) < 0);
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
  /** A case that has left the list is not marked, because someone else has resolved it. */
  const chosen = $derived(rows.filter((c) => checked.has(c.name)));
  /** A case stays in the list after its verdict, which "select all" must not overturn. */
  const selectable = $derived(wanted === 'open' ? rows.filter((c) => api.isOpen(c) && !marked.has(c.name)) : rows);
  const subject = $derived(chosen.length ? ` ${chosen.length}` : '');

  const mayLabel = (source: string) => may('label', source);
  const mayMark = $derived.by(() => {
    if (chosen.length) return chosen.every((c) => mayLabel(c.source));
    return current ? mayLabel(current.source) : (sources.value ?? []).some(mayLabel);
  });

  const mayBlock = (source: string) => !!api.appOf(source) && may('analyst', source);
  const blockable = $derived(!!current && !checked.size && mayBlock(current.source) && !!details.value?.keys);
  let blocking = $state.raw<api.Details>();

  function block() {
    if (blockable && !marking.busy) blocking = details.value!;
  }

  /** While cases are selected, the note is for all of them, and stays when another case is shown. */
  let noted = $state(untrack(() => name));
  $effect(() => {
    if (!chosen.length) noted = name;
  });
  const note = new Note(() => noted);

  async function send(c: api.Case, as: api.Mark) {
    await api.markCase({ name: c.name }, as, note.text);
    marked.set(c.name, { ...c, state: api.toState(as) });
    checked.delete(c.name);
  }

  async function markOne(c: api.Case, as: api.Mark) {
    await send(c, as);
    announcement = `Marked ${c.id} as ${as}.`;
    if (c.name === name) next(neighbours(c).after.filter((other) => wanted !== 'open' || api.isOpen(other)));
  }

  async function markSeveral(cases: api.Case[], as: api.Mark) {
    const results = await Promise.allSettled(cases.map((c) => send(c, as)));
    const errors = results.flatMap((result) => (result.status === 'rejected' ? (result.reason as Error) : []));
    announcement = `Marked ${count(cases.length - errors.length, 'case')} as ${as}.`;
    if (errors.length) throw new Error(`${announcement} The others stay selected: ${errors[0].message}`);
  }

  function mark(as: api.Mark) {
    if (!mayMark || (!checked.size && !current)) return;
    return marking.run(async () => {
      const gone = [...checked].filter((other) => !chosen.some((c) => c.name === other));
      for (const other of gone) checked.delete(other);
      if (gone.length && !chosen.length)
        throw new Error('Nothing was marked, because the selected cases have left this page.');
      await thenRefresh(() => (chosen.length ? markSeveral(chosen, as) : markOne(current!, as)));
    });
  }

  async function thenRefresh(giveVerdict: () => Promise<void>) {
    const [shown, used] = [name, noted];
    await giveVerdict();
    note.set(used, '');
    if (shown === name) details.reload();
    list.reload();
    separateTotals.reload();
  }

  function onkeydown(event: KeyboardEvent) {
    const typing = (event.target as Element).closest('input:not([type=checkbox]), select, textarea, dialog');
    if (typing || blocking || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === 'j') next();
    else if (event.key === 'k') void previous();
    else if (event.key === 'x' && name) checked[checked.has(name) ? 'delete' : 'add'](name);
    else if (event.key === 'f' && !event.repeat) void mark('fraud');
    else if (event.key === 'g' && !event.repeat) void mark('genuine');
    else if (event.key === 'd' && !event.repeat) void mark('dismissed');
    else if (event.key === 'b') block();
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
  <Choice label="State" name="state" value={wanted} options={states} text={sentence} />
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

<div class="split" style:--columns="7fr 6fr">
  <div class="list">
    <Panel title="Cases">
      {#snippet tools()}<Pager next={list.value?.nextPageToken} />{/snippet}
      {#if !list.error}<Totals {totals} />{/if}
      {#if partial && !list.value && !list.error}
        <Rows {rows} selected={name} {checked} {selectable} empty="" />
        <p class="empty" role="status">Searching older cases…</p>
      {:else}
        <Load from={list}><Rows {rows} selected={name} {checked} {selectable} {empty} /></Load>
      {/if}
    </Panel>
  </div>
  <div class={['stack', { selected: name }]}>
    {#if mayMark}
      <div class="row actions">
        <button
          class="bad"
          aria-disabled={!current && !chosen.length}
          aria-keyshortcuts="f"
          onclick={() => mark('fraud')}
        >
          Mark{subject} as fraud <kbd aria-hidden="true">F</kbd>
        </button>
        {#if sources.value?.some(mayBlock)}
          <button class="bad" aria-disabled={!blockable} aria-keyshortcuts="b" onclick={block}>
            Fraud and block… <kbd aria-hidden="true">B</kbd>
          </button>
        {/if}
        <button
          class="good"
          aria-disabled={!current && !chosen.length}
          aria-keyshortcuts="g"
          onclick={() => mark('genuine')}
        >
          Mark{subject} as genuine <kbd aria-hidden="true">G</kbd>
        </button>
      </div>
    {/if}
    <div class="row actions">
      {#if mayMark}
        <button
          class="dismiss"
          title="Closes the case without a label"
          aria-disabled={!chosen.length && (!current || !api.canDismiss(current))}
          aria-keyshortcuts="d"
          onclick={() => mark('dismissed')}
        >
          Dismiss{subject} <kbd aria-hidden="true">D</kbd>
        </button>
        <input aria-label="Note" placeholder="Note (optional)" maxlength="2000" bind:value={note.text} />
      {/if}
      <span class="row steps">
        <button data-repeats aria-keyshortcuts="k" onclick={previous}>
          Previous case <kbd aria-hidden="true">K</kbd>
        </button>
        <button data-repeats aria-keyshortcuts="j" onclick={() => next()}>
          Next case <kbd aria-hidden="true">J</kbd>
        </button>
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

{#if blocking}
  <MarkAndBlock
    details={blocking}
    mark={(c) => thenRefresh(() => markOne(c, 'fraud'))}
    onclose={() => (blocking = undefined)}
  />
{/if}

<style>
  .filters {
    gap: 8px 16px;
  }
  .actions,
  .steps {
    gap: 6px;
  }
  .actions > button,
  .actions > input {
    flex: 1 1 150px;
    min-width: 0;
  }
  .actions > input {
    flex-basis: 120px;
  }
  .actions > .dismiss {
    flex: none;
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
      --table-height: calc(100vh - 204px);
      position: sticky;
      top: 14px;
    }
  }
  @media (width < 1000px) {
    .selected {
      order: -1;
    }
    kbd {
      display: none;
    }
  }
</style>
