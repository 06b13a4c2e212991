<!-- @component Chooses the latest days, a calendar month or a range of dates, and keeps the choice in the URL. -->
<script lang="ts">
  import { amend, go, replace } from '../../lib/router';
  import type { Dates } from '../apps/daily';
  import { dateLimits, monthDates, monthName, periods } from './period';

  interface Props {
    dates: Dates;
    /** Set if the dates are the latest days. */
    days?: number;
    /** As in 2026-12. */
    months: string[];
  }
  const { dates, days, months }: Props = $props();
  const id = $props.id();
  const month = $derived(months.find((m) => monthDates(m).from === dates.from && monthDates(m).to === dates.to));

  function choose(option: string) {
    go(amend(months.includes(option) ? { days: '', ...monthDates(option) } : { days: option, from: '', to: '' }));
  }

  /** A date that is still being typed is empty, or has a year such as 0020. */
  function edit(end: keyof Dates, input: HTMLInputElement) {
    if (input.validity.valid) replace({ days: '', ...dates, [end]: input.value });
  }
</script>

{#snippet date(label: string, end: keyof Dates)}
  <label>
    {label}
    <input
      type="date"
      required
      min={dateLimits.min}
      max={dateLimits.max}
      value={dates[end]}
      onchange={(e) => edit(end, e.currentTarget)}
    />
  </label>
{/snippet}

<span class="row">
  <label for={id}>Period</label>
  <select {id} value={String(days ?? month ?? '')} onchange={(e) => choose(e.currentTarget.value)}>
    {#if !days && !month}<option value="">Range of dates</option>{/if}
    {#each periods as length (length)}<option value={String(length)}>{length} days</option>{/each}
    <optgroup label="Months">
      {#each months as month (month)}<option value={month}>{monthName(month)}</option>{/each}
    </optgroup>
  </select>
</span>
{@render date('From', 'from')}
{@render date('To', 'to')}

<style>
  span {
    gap: 8px;
  }
</style>
