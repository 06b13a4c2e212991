<!-- @component The fraud rate, money and breakdown of one type of event, on consecutive dates. -->
<script lang="ts">
  import Load from '../../components/Load.svelte';
  import { call } from '../../lib/api';
  import type { App } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import type { Dates } from '../apps/daily';
  import type { Listed } from '../sql/tables';
  import Breakdown from './Breakdown.svelte';
  import FraudRate from './FraudRate.svelte';
  import { pacing, readGroups } from './groups';
  import Money from './Money.svelte';
  import { maxGroups, Statements } from './statements';

  const { app, event, dates }: { app: App; event: string; dates: Dates } = $props();

  // The resources depend only on texts and numbers, so a refresh of the app starts no scan.
  const version = $derived(app.active?.number);
  const tables = new Resource(async (signal) => {
    void version;
    return (await call<{ tables?: Listed[] }>('sql.v1.SQLService/ListTables', {}, signal)).tables ?? [];
  });
  const table = $derived(tables.value?.find((t) => t.source === `decisions:${app.name}/${event}`));
  const statements = $derived(table && new Statements(app.active?.spec ?? {}, event, table, dates));
  const moneySQL = $derived(statements?.amount && statements.money());
  const money = new Resource(
    async (signal) => (moneySQL ? readGroups(moneySQL, signal, maxGroups) : undefined),
    pacing,
  );
  const currencies = $derived(moneySQL ? money.value?.groups.map((g) => g.key.text) : []);
</script>

<Load from={tables}>
  {#if statements}
    {#if statements.label}<FraudRate {event} {statements} />{/if}
    {#if statements.amount}<Money {event} {statements} {money} />{/if}
    {#if currencies}<Breakdown {event} {statements} {currencies} />{/if}
  {/if}
</Load>
