<!-- @component The latest attempts and charges of an account. -->
<script lang="ts">
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { money, shortType } from '../../lib/format';
  import { history } from '../../lib/journal';
  import type { Payment } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';

  const { account, id }: { account: string; id: string } = $props();
  const grain = $derived(`account/${account}`);
  const payments = new Resource(async (signal) => {
    const { records } = await history(grain, { newestFirst: true, pageSize: 50 }, signal);
    return records
      .filter((r) => r.outcome === 'RECORD_OUTCOME_FOLDED' && ['Authorize', 'Charged'].includes(shortType(r.type)))
      .slice(0, 8)
      .map((r) => ({ ...r, ...(r.payload as unknown as Payment) }));
  });
</script>

<Panel title="Latest payments">
  {#snippet tools()}<GrainLink name={grain} text="All events" />{/snippet}
  <Load from={payments}>
    {#snippet children(rows)}
      <Table {rows} empty="The account's latest events have no payment.">
        {#snippet head()}<th>Time</th><th>Event</th><th>Merchant</th><th class="number">Amount</th>{/snippet}
        {#snippet row(p)}
          <tr class={{ selected: p.transactionId === id }}>
            <td class="muted wrap"><Time at={p.eventTime ?? p.time} /></td>
            <td>{shortType(p.type)}</td>
            <td class="clip"><bdi>{p.merchant}</bdi></td>
            <td class="number"><GrainLink name={grain} seq={p.seq} text={money(p.amountCents, p.currency)} /></td>
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>

<style>
  td.wrap {
    min-width: 0;
    overflow-wrap: normal;
  }
  td.clip {
    max-width: min(150px, 18vw);
  }
</style>
