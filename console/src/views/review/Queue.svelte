<script lang="ts">
  import { tick, untrack } from 'svelte';
  import { SvelteMap } from 'svelte/reactivity';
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
  import { KeptCases, latestOf } from './kept.svelte';
  import MarkAndBlock from './MarkAndBlock.svelte';
  import { Note } from './note.svelte';
  import { compareCases, orderRequest } from './order';
  import Rows from './Rows.svelte';
  import Shortcut from './Shortcut.svelte';
  import Totals from './Totals.svelte';
  import { CaseChanged, reasonsOf, Verdicts } from './verdicts.svelte';

  /** Selects the first case once the page has loaded. */
  let wantsFirst = $state(!!param('transaction'));
  // Earlier releases linked to an alert by its account and transaction.
  if (param('transaction'))
    replace({ source: 'account', state: 'any', key: param('transaction'), account: '', transaction: '', at: '' });

  const [source, entity, page, name] = $derived(['source', 'entity', 'page', 'case'].map(param));
  // A pasted text often has spaces around it. A link to an entity's cases has its exact key.
  const [rule, outcome] = $derived(['rule', 'outcome'].map((filter) => param(filter).trim()));
  const key = $derived(entity ? param('key') : param('key').trim());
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

  const kept = new KeptCases();
  const checked = new SvelteMap<string, api.Case>();
  $effect(() => {
    void [filter, order, page];
    partial = undefined;
    untrack(() => [kept.cases, checked].forEach((cases) => cases.clear()));
  });
  // A selected case stays in the list after a colleague's verdict, which then refuses this reviewer's.
  $effect(() => {
    for (const c of checked.values()) untrack(() => kept.cases.has(c.name) || kept.add(c));
  });
  const rows = $derived.by(() => {
    const listed = [...kept.cases.values(), ...((list.value ?? partial)?.cases ?? [])];
    if (listed.some((c) => c.name === current?.name)) listed.push(current!);
    return latestOf(listed).sort(compareCases);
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
  const verdicts = new Verdicts(() => rows.find((c) => c.name === name) ?? current);
  let announcement = $state('');
  $effect(() => {
    void name; // an error is about the case that was on the screen
    marking.error = undefined;
  });
  /** A case that has left the list is not marked, because it was deleted. */
  const chosen = $derived([...checked.values()].filter((c) => rows.some((row) => row.name === c.name)));
  /** A case stays in the list after its verdict, which "select all" must not overturn. */
  const selectable = $derived(wanted === 'open' ? rows.filter(api.isOpen) : rows);
  const subject = $derived(chosen.length ? ` ${chosen.length}` : '');

  /** After a verdict, a second press of its key would mark the next case unread, or overrule a refusal. */
  let pausing = $state(false);
  const loaded = $derived(details.value !== undefined || !!details.error);
  $effect(() => {
    if (!pausing || !loaded) return;
    const timer = setTimeout(() => (pausing = false), 500);
    return () => clearTimeout(timer);
  });

  const mayLabel = (source: string) => may('label', source);
  /** The cases that a verdict is for, as the reviewer has seen them. */
  const targets = $derived(chosen.length ? chosen : current && verdicts.seen ? [verdicts.seen] : []);
  const mayMark = $derived(
    targets.length ? targets.every((c) => mayLabel(c.source)) : (sources.value ?? []).some(mayLabel),
  );
  const canMark = (as: api.Mark) =>
    mayMark && !pausing && targets.length > 0 && (as !== 'dismissed' || targets.every(api.canDismiss));

  const mayBlock = (source: string) => !!api.appOf(source) && may('analyst', source);
  const blockable = $derived(
    !pausing && !checked.size && !!current && mayBlock(current.source) && !!details.value?.keys,
  );
  let blocking = $state.raw<api.Details>();

  function block() {
    if (blockable && !marking.busy) blocking = { ...details.value!, case: targets[0] };
  }

  /** The selected cases share a note, which is separate from that of the case on the screen. */
  const selection = 'selection';
  const noted = $derived(checked.size ? selection : name);
  const note = new Note(() => noted);
  $effect(() => {
    if (!checked.size) untrack(() => note.set(selection, ''));
  });

  async function send(c: api.Case, as: api.Mark) {
    try {
      kept.add(await verdicts.give(c, as, note.text));
      checked.delete(c.name);
    } catch (error) {
      if (error instanceof CaseChanged) {
        kept.add(error.current);
        if (checked.has(c.name)) checked.set(c.name, error.current);
      }
      throw error;
    }
  }

  async function markAll(cases: api.Case[], as: api.Mark) {
    const [shown, used] = [name, noted];
    const results = await Promise.allSettled(cases.map((c) => send(c, as)));
    if (shown === name) details.reload();
    list.reload();
    separateTotals.reload();
    const errors = results.flatMap((result) => (result.status === 'rejected' ? (result.reason as Error) : []));
    if (errors.length === 1 && cases.length === 1) throw errors[0];
    announcement = `Marked ${cases.length > 1 ? count(cases.length - errors.length, 'case') : cases[0].id} as ${as}.`;
    if (errors.length) throw new Error(`${announcement} The others stay selected: ${reasonsOf(errors)}`);
    note.set(used, '');
  }

  function advance(from: api.Case) {
    pausing = true;
    if (from.name === name) next(neighbours(from).after.filter((c) => wanted !== 'open' || api.isOpen(c)));
  }

  function mark(as: api.Mark) {
    if (checked.size && !chosen.length) {
      checked.clear();
      marking.error = new Error('Nothing was marked, because the selected cases have left this page.');
      pausing = true;
    }
    if (!canMark(as)) return;
    return marking.run(async () => {
      const [cases, selected] = [targets, chosen.length > 0];
      for (const gone of checked.keys()) if (!cases.some((c) => c.name === gone)) checked.delete(gone);
      await markAll(cases, as).finally(() => (pausing = true));
      if (!selected) advance(cases[0]);
    });
  }

  function toggle() {
    if (!checked.delete(name) && verdicts.seen) checked.set(name, verdicts.seen);
  }

  const shortcuts: Record<string, () => unknown> = {
    j: () => next(),
    k: previous,
    x: toggle,
    f: () => mark('fraud'),
    g: () => mark('genuine'),
    d: () => mark('dismissed'),
    b: block,
  };

  function onkeydown(event: KeyboardEvent) {
    const typing = (event.target as Element).closest('input:not([type=checkbox]), select, textarea, dialog');
    if (typing || blocking || event.ctrlKey || event.metaKey || event.altKey) return;
    const moves = event.key === 'j' || event.key === 'k';
    if (moves) pausing = false;
    if (moves || !event.repeat) shortcuts[event.key]?.();
  }

  const empty = $derived.by(() => {
    if (!list.value?.sources) return 'There is no app that you can read. Cases need read:account or read:app/NAME.';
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
        <Shortcut class="bad" aria-disabled={!canMark('fraud')} key="f" onclick={() => mark('fraud')}>
          Mark{subject} as fraud
        </Shortcut>
        {#if sources.value?.some(mayBlock)}
          <Shortcut class="bad" aria-disabled={!blockable} key="b" onclick={block}>Fraud and block…</Shortcut>
        {/if}
        <Shortcut class="good" aria-disabled={!canMark('genuine')} key="g" onclick={() => mark('genuine')}>
          Mark{subject} as genuine
        </Shortcut>
      </div>
    {/if}
    <div class="row actions">
      {#if mayMark}
        <Shortcut
          class="dismiss"
          title="Closes an open case without a label"
          aria-disabled={!canMark('dismissed')}
          key="d"
          onclick={() => mark('dismissed')}
        >
          Dismiss{subject}
        </Shortcut>
        <input aria-label="Note" placeholder="Note (optional)" maxlength="2000" bind:value={note.text} />
      {/if}
      <span class="row steps">
        <Shortcut data-repeats key="k" onclick={previous}>Previous case</Shortcut>
        <Shortcut data-repeats key="j" onclick={() => next()}>Next case</Shortcut>
      </span>
    </div>
    <p class="hidden" role="status">{announcement}</p>
    <Problem error={marking.error} reveal />
    {#if verdicts.news}<p class="notice warn" role="status">{verdicts.news}</p>{/if}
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
    mark={(c) => markAll([c], 'fraud')}
    onblocked={advance}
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
  .actions > :global(button),
  .actions > input {
    flex: 1 1 150px;
  }
  .actions > input {
    min-width: 0;
    flex-basis: 120px;
  }
  .actions > :global(.dismiss) {
    flex: none;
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
  }
</style>
