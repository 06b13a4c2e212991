<!-- @component Counts the recent decisions of the fraud policy by outcome and rule. -->
<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { query } from '../../lib/api';
  import { count, integer, words } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { param } from '../../lib/router';
  import { scan } from '../sql/scan';
  import Share from './Share.svelte';
  import { policyGrain } from './subject';

  const periods: Record<string, string> = { 1: 'hour', 24: 'day', 168: '7 days' };
  const hours = $derived(Object.hasOwn(periods, param('hours')) ? param('hours') : '1');

  const decisions = (stream: string) => `SELECT '${stream}', data ->> '$.decision.outcome', CASE
      WHEN data ->> '$.decision.rule' != '' THEN 'rule ' || (data ->> '$.decision.rule')
      WHEN data ->> '$.decision.reasons' LIKE '%BLOCK_LIST%' THEN 'block list'
      WHEN data ->> '$.decision.reasons' LIKE '%ALLOW_LIST%' THEN 'allow list' ELSE 'thresholds' END, count(*)
    FROM "stream:fraud.${stream}" WHERE time >= :since GROUP BY 2, 3`;

  type Policy = { policy: { rules?: { name: string; when: string; outcome: string }[] } };
  const hits = new Resource(async (signal) => {
    const since = new Date(Date.now() - Number(hours) * 3_600_000).toISOString().slice(0, 19).replace('T', ' ');
    const sql = `${decisions('decisions')} UNION ALL ${decisions('alerts')}`;
    const message = { sql, parameters: [{ name: 'since', value: { text: since } }], maxRows: 100_000 };
    const [{ rows = [] }, { policy }] = await Promise.all([
      scan(message, signal),
      query<Policy>(policyGrain, 'GetPolicy', {}, signal),
    ]);
    const counts = rows.map(({ values: [stream, outcome, by, n] }) => ({
      stream: stream.text,
      outcome: words(outcome.text ?? 'unknown', 'OUTCOME_'),
      by: by.text!,
      n: BigInt(n.integer!),
    }));
    const rules = (policy.rules ?? []).map(
      (r) => [`rule ${r.name}`, `${r.when} → ${words(r.outcome, 'OUTCOME_')}`] as const,
    );
    return { counts, rules: new Map<string, string>(rules) };
  });

  const sum = (stream: string, column?: 'outcome' | 'by', name?: string) =>
    (hits.value?.counts ?? []).reduce(
      (n, c) => (c.stream === stream && (!column || c[column] === name) ? n + c.n : n),
      0n,
    );
</script>

{#snippet table(column: 'outcome' | 'by', title: string, first: string[])}
  <Table rows={[...new Set([...first, ...(hits.value?.counts.map((c) => c[column]) ?? [])])]}>
    {#snippet head()}<th>{title}</th><th class="number">Authorizations</th><th class="number">Alerts</th>{/snippet}
    {#snippet row(name)}
      <tr>
        <td class="wrap">
          {name}
          <p class="mono muted">{hits.value?.rules.get(name)}</p>
        </td>
        <td class="number"><Share n={sum('decisions', column, name)} of={sum('decisions')} /></td>
        <td class="number">{integer(sum('alerts', column, name))}</td>
      </tr>
    {/snippet}
  </Table>
{/snippet}

<div class="row">
  <Choice label="Period" name="hours" value={hours} options={Object.keys(periods)} text={(h) => `Last ${periods[h]}`} />
  <button onclick={hits.reload}>Refresh</button>
</div>
<Load from={hits}>
  {#snippet children({ rules })}
    <Panel title="Outcomes">
      {#snippet tools()}
        <span class="muted">{count(sum('decisions'), 'authorization')}, {count(sum('alerts'), 'alert')}</span>
      {/snippet}
      {@render table('outcome', 'Outcome', ['approve', 'review', 'decline'])}
    </Panel>
    <Panel title="Rules">
      {@render table('by', 'Decided by', ['block list', 'allow list', ...rules.keys(), 'thresholds'])}
      <p class="pad rule muted">
        Rules are counted by name, across versions. An alert is a charge that would not have been approved.
      </p>
    </Panel>
  {/snippet}
</Load>
