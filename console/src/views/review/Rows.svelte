<script lang="ts">
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { money } from '../../lib/format';
  import { amend } from '../../lib/router';
  import { appOf, type Case } from './cases';
  import Outcome from './Outcome.svelte';
  import State from './State.svelte';

  const { rows, selected, empty }: { rows: Case[]; selected: string; empty: string } = $props();

  /** A narrow screen shows the case above the list. */
  const reveal = () => matchMedia('(width < 1000px)').matches && scrollTo(0, 0);
</script>

<div>
  <Table {rows} {empty} key={(c) => c.name}>
    {#snippet head()}
      <th class="outcome">Outcome</th><th>Case</th><th class="time number">Event time</th><th class="state">State</th>
    {/snippet}
    {#snippet row(c)}
      <tr class={['pick', { selected: c.name === selected }]}>
        <td>
          <p class="clip"><Outcome outcome={c.outcome} /></p>
          <p class="clip muted"><bdi>{c.rule ?? 'score'}</bdi></p>
        </td>
        <td>
          <p class="clip">
            <a href={amend({ case: c.name })} aria-current={c.name === selected} onclick={reveal}>
              {c.entities?.[0].key ?? c.id}
            </a>
          </p>
          <p class="clip muted">{c.amountCents ? money(c.amountCents, c.currency) : appOf(c.source)}</p>
        </td>
        <td class="time number muted"><Time at={c.time} /></td>
        <td><State state={c.state} /></td>
      </tr>
    {/snippet}
  </Table>
</div>

<style>
  div :global(table) {
    table-layout: fixed;
  }
  tr {
    scroll-margin-top: 34px;
  }
  .outcome {
    width: 27%;
  }
  .time {
    width: 98px;
    white-space: normal;
  }
  .state {
    width: 82px;
  }
  .time :global(time) {
    display: inline-block;
    word-break: keep-all;
  }
</style>
