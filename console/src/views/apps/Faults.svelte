<!-- @component The shares of recent events that were refused, lacked a field or failed a rule. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { decimal } from '../../lib/format';
  import Share from './Share.svelte';
  import type { FaultStats } from './stats';

  const { faults }: { faults: FaultStats[] } = $props();

  function describe({ fault, name }: FaultStats) {
    if (fault === 'FAULT_MISSING_FIELD') return `Field ${name} is missing`;
    if (fault === 'FAULT_FAILED_RULE') return `Rule ${name} fails`;
    return name ? `Refused, most recently because of field ${name}` : 'Refused as invalid';
  }
</script>

<Panel title="Recent faults">
  <Table stacked rows={faults}>
    {#snippet head()}
      <th>Fault</th><th>Event</th><th class="number">Events</th><th class="number">Usually</th>
      <th class="number">Until</th>
    {/snippet}
    {#snippet row(f)}
      <tr>
        <td class="wrap">
          {describe(f)}
          {#if f.raised}<span class="badge bad">raised</span>{/if}
        </td>
        <td class="wrap" data-label="Event">{f.event}</td>
        <td class="number" data-label="Events"><Share n={f.count} of={f.total} /></td>
        <td class="number" data-label="Usually">
          {f.usualShare === undefined ? '–' : `${decimal(100 * f.usualShare)}%`}
        </td>
        <td class="number muted" data-label="Until"><Time at={f.endTime} /></td>
      </tr>
    {/snippet}
  </Table>
  <p class="pad rule muted">
    A share covers about the last five minutes of live events. One that is far above the usual one is raised, as when a
    producer renames a field.
  </p>
</Panel>
