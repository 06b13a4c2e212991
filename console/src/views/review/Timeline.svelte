<!-- @component An event, its verdicts, and the changes of its labels, such as the bank's answer and refunds. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Person from '../../components/Person.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import type { Spec } from '../../lib/apps';
  import { amountText, type Details, type GivenVerdict } from './cases';
  import { amountUnit, withoutProvider, withUnit } from './units';

  const { details, spec = {}, currency }: { details: Details; spec?: Spec; currency?: string } = $props();
  const { case: c, label, timeline = [], verdicts = [] } = $derived(details);
  // A verdict's row stands for its label too.
  const labels = $derived(timeline.filter((l) => l.name !== label || !verdicts.some((v) => v.time === l.time)));
  const changes = $derived([
    ...labels.map(({ name, value, time, amount }) => ({
      time,
      text: value ? name : `not ${name}`,
      amount:
        amount === undefined
          ? ''
          : withUnit({ doubleValue: amount }, withoutProvider(amountUnit(spec, name)), currency),
    })),
    ...verdicts.map((given) => ({
      time: given.time,
      text: given.verdict === 'dismissed' ? 'Dismissed' : `Marked as ${given.verdict}`,
      given,
    })),
  ]);
  const rows: { time: string; text: string; amount?: string; given?: GivenVerdict }[] = $derived([
    { time: c.time, text: `${c.event}: ${c.outcome}`, amount: c.amount === undefined ? '' : amountText(c).join(' ') },
    ...changes.toSorted((a, b) => Date.parse(a.time) - Date.parse(b.time)),
  ]);
</script>

<Panel title="Timeline">
  <Table {rows}>
    {#snippet head()}<th>Time</th><th>Event, label or verdict</th><th class="number">Amount</th>{/snippet}
    {#snippet row({ time, text, amount, given })}
      <tr>
        <td class="muted"><Time at={time} /></td>
        <td class="wrap">
          <bdi>{text}</bdi>
          {#if given}by <Person principal={given.reviewer} name={given.reviewerName} />{/if}
          {#if given?.note}<p class="muted"><bdi>{given.note}</bdi></p>{/if}
        </td>
        <td class="number">{amount}</td>
      </tr>
    {/snippet}
  </Table>
</Panel>
