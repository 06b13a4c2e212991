<!-- @component An event and the changes of its labels, such as the bank's answer, refunds and disputes. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import type { Spec } from '../../lib/apps';
  import { amountText, type Details } from './cases';
  import { amountUnit, withUnit } from './units';

  const { details, spec = {}, currency }: { details: Details; spec?: Spec; currency?: string } = $props();
  const { case: c, timeline = [] } = $derived(details);
  const rows = $derived([
    { time: c.time, text: `${c.event}: ${c.outcome}`, amount: c.amount === undefined ? '' : amountText(c).join(' ') },
    ...timeline.map(({ name, value, time, amount }) => ({
      time,
      text: value ? name : `not ${name}`,
      amount: amount === undefined ? '' : withUnit({ doubleValue: amount }, amountUnit(spec, name), currency),
    })),
  ]);
</script>

<Panel title="Timeline">
  <Table {rows}>
    {#snippet head()}<th>Time</th><th>Event or label</th><th class="number">Amount</th>{/snippet}
    {#snippet row({ time, text, amount })}
      <tr>
        <td class="muted"><Time at={time} /></td>
        <td class="wrap"><bdi>{text}</bdi></td>
        <td class="number">{amount}</td>
      </tr>
    {/snippet}
  </Table>
</Panel>
