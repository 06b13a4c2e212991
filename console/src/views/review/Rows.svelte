<script lang="ts">
  import type { SvelteMap } from 'svelte/reactivity';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { getApp } from '../../lib/apps';
  import { decimal } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { amend } from '../../lib/router';
  import { amountText, appOf, type Case } from './cases';
  import { shownUnit } from './facts';
  import { type Column, isAscending, sortColumn, sortLink } from './order';
  import Outcome from './Outcome.svelte';
  import State from './State.svelte';
  import { isNull, withUnit } from './units';

  interface Props {
    rows: Case[];
    selected: string;
    /** The cases to mark together, by name and as they were when they were selected. */
    checked: SvelteMap<string, Case>;
    /** The rows that "select all" covers. */
    selectable: Case[];
    empty: string;
  }
  const { rows, selected, checked, selectable, empty }: Props = $props();
  const hasPoints = $derived(sortColumn() === 'points' || rows.some((c) => c.points !== undefined));
  const checkedRows = $derived(selectable.filter((c) => checked.has(c.name)).length);

  // A text keeps its identity when the rows are polled.
  const showing = $derived([...new Set(rows.filter((c) => c.shown).map((c) => appOf(c.source)))].sort().join());
  const apps = new Resource(
    (signal) => Promise.all(showing.split(',').flatMap((app) => (app ? getApp(app, signal) : []))),
    { every: 30, keep: true },
  );
  const specOf = (c: Case) => apps.value?.find(({ name }) => name === appOf(c.source))?.active?.spec ?? {};

  function check(cases: Case[], on: boolean) {
    for (const c of cases) {
      if (on) checked.set(c.name, c);
      else checked.delete(c.name);
    }
  }

  /** A narrow screen shows the case above the list. */
  const reveal = () => matchMedia('(width < 1000px)').matches && scrollTo(0, 0);
</script>

{#snippet sortable(column: Column, title: string)}
  {const direction = $derived(isAscending() ? 'ascending' : 'descending')}
  <th class={['number', column]} aria-sort={column === sortColumn() ? direction : undefined}>
    <a href={sortLink(column)}>{title}</a>
  </th>
{/snippet}

<div>
  <Table {rows} {empty} key={(c) => c.name}>
    {#snippet head()}
      <td class="check">
        <input
          type="checkbox"
          aria-label="Select all cases on this page"
          checked={checkedRows > 0 && checkedRows === selectable.length}
          indeterminate={checkedRows > 0 && checkedRows < selectable.length}
          onchange={(e) => check(e.currentTarget.checked ? selectable : rows, e.currentTarget.checked)}
        />
      </td>
      <th class={['outcome', { narrow: hasPoints }]}>Outcome</th><th>Case</th>
      {@render sortable('amount', 'Amount')}
      {@render sortable('score', 'Score')}
      {#if hasPoints}{@render sortable('points', 'Points')}{/if}
      {@render sortable('time', 'Event time')}
    {/snippet}
    {#snippet row(c)}
      {const [amount, unit] = $derived(amountText(c))}
      <tr class={['pick', { selected: c.name === selected }]}>
        <td>
          <input
            type="checkbox"
            aria-label="Select {c.id}"
            checked={checked.has(c.name)}
            onchange={(e) => check([c], e.currentTarget.checked)}
          />
        </td>
        <td>
          <p class="clip"><Outcome outcome={c.outcome} /></p>
          <p class="wrap muted">
            <bdi>
              {#each (c.rule ?? 'score').split(/(?<=_)/) as part, i (i)}{part}<wbr />{/each}
            </bdi>
          </p>
        </td>
        <td>
          <p class="clip">
            <a href={amend({ case: c.name })} aria-current={c.name === selected} onclick={reveal}>
              {c.entities?.[0].key ?? c.id}
            </a>
          </p>
          <p class="wrap muted">{appOf(c.source) || 'account'} · <bdi>{c.id}</bdi></p>
        </td>
        <td class="number">
          <p class="wrap">{amount}</p>
          <p class="clip muted">{unit}</p>
        </td>
        <td class="number">{c.score === undefined ? '–' : decimal(Number(c.score.toFixed(3)))}</td>
        {#if hasPoints}<td class="number">{c.points ?? '–'}</td>{/if}
        <td class="time number">
          <p class="muted"><Time at={c.time} /></p>
          <p>
            {#if c.contradiction}<span class="badge warn">open again</span>{:else}<State state={c.state} />{/if}
          </p>
        </td>
      </tr>
      {#if c.shown}
        <tr class={['shown', { selected: c.name === selected }]}>
          <td></td>
          <td colspan={hasPoints ? 6 : 5}>
            <dl>
              {#each c.shown as { name, value = { } } (name)}
                <div class="clip">
                  <dt class="muted">{name}</dt>
                  <dd>
                    <bdi>{isNull(value) ? '–' : withUnit(value, shownUnit(specOf(c), c, name), c.currency)}</bdi>
                  </dd>
                </div>
              {/each}
            </dl>
          </td>
        </tr>
      {/if}
    {/snippet}
  </Table>
</div>

<style>
  div :global(table) {
    min-width: 520px;
    table-layout: fixed;
  }
  tr {
    scroll-margin: 34px;
  }
  /* The row's link must not cover its checkbox. */
  tr.pick a::after {
    left: 36px;
  }
  th a {
    color: inherit;
  }
  th[aria-sort='descending'] a::before {
    content: '↓ ' / '';
  }
  th[aria-sort='ascending'] a::before {
    content: '↑ ' / '';
  }
  .check {
    width: 36px;
    border: 0;
  }
  .outcome {
    width: 25%;
  }
  .narrow {
    width: 17%;
  }
  .amount {
    width: 108px;
  }
  .score,
  .points {
    width: 62px;
  }
  .time {
    width: 98px;
    white-space: normal;
  }
  .time :global(time) {
    display: inline-block;
    word-break: keep-all;
  }
  .pick:hover:not(.selected) + .shown {
    background: var(--subtle);
  }
  .shown td {
    padding-top: 0;
    border: 0;
  }
  dl {
    display: flex;
    flex-wrap: wrap;
    gap: 0 14px;
  }
  dt,
  dd {
    display: inline;
  }
  /* A phone shows the numbers on a second line. */
  @media (width < 600px) {
    div :global(:is(table, thead, tbody)) {
      display: block;
      min-width: 0;
    }
    div :global(tr) {
      display: grid;
      grid-template-columns: 36px repeat(3, minmax(0, 1fr));
    }
    div :global(tr > :is(th, td)) {
      width: auto;
      border: 0;
    }
    div :global(tr > :first-child) {
      grid-row: span 3;
    }
    div :global(tr > :nth-child(3)) {
      grid-column: span 2;
    }
    .pick {
      border-top: 1px solid var(--line);
    }
    .shown td + td {
      grid-column: span 3;
    }
  }
</style>
