<script lang="ts">
  import Feed from '../../components/Feed.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { money } from '../../lib/format';
  import { splitGrain } from '../../lib/kinds';
  import type { Alert } from '../../lib/messages';
  import { link, param } from '../../lib/router';
  import { Tail } from '../../lib/tail.svelte';
  import Case from './Case.svelte';
  import Verdict from './Verdict.svelte';

  const tail = new Tail('fraud.alerts');
  const rows = $derived(
    tail.messages.toReversed().flatMap(({ id, grain = '', time, json }) => {
      const alert = json as unknown as Alert | undefined;
      if (!alert) return [];
      const account = splitGrain(grain).key;
      return {
        id,
        time,
        account,
        alert,
        href: link('alerts', { account, transaction: alert.transactionId, at: time }),
      };
    }),
  );
  const [account, transaction, at] = $derived(['account', 'transaction', 'at'].map(param));
  const current = $derived(link('alerts', { account, transaction, at }));
</script>

<h1>Fraud alerts</h1>
<div class="split" style:--columns="5fr 6fr">
  <Feed title="Alerts" {tail} empty="No alerts yet. A charge that would be reviewed or declined appears here.">
    <Table {rows} key={(r) => r.id}>
      {#snippet head()}<th>Time</th><th>Account</th><th class="number">Amount</th><th class="number">Score</th><th>
          Outcome
        </th>{/snippet}
      {#snippet row({ time, account, alert, href })}
        <tr class={['pick', { selected: href === current }]}>
          <td class="muted"><Time at={time} /></td>
          <td class="clip"><a {href} aria-current={href === current}>{account}</a></td>
          <td class="number">{money(alert.amountCents, alert.currency)}</td>
          <td class="number">{alert.score}</td>
          <td><Verdict {alert} /></td>
        </tr>
      {/snippet}
    </Table>
  </Feed>
  {#if account}
    {#key current}<Case {account} {transaction} {at} />{/key}
  {:else}
    <Panel title="Decision">
      <p class="empty">Select an alert to see why it was raised, and to mark it as fraud or genuine.</p>
    </Panel>
  {/if}
</div>

<style>
  td.clip {
    max-width: 130px;
  }
</style>
