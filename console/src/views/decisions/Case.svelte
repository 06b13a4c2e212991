<script lang="ts">
  import Bar from '../../components/Bar.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { call, newEventId } from '../../lib/api';
  import { decimal, fromMicros, money, sentence, words } from '../../lib/format';
  import type { Alert } from '../../lib/messages';
  import { Action, Resource } from '../../lib/resource.svelte';
  import { loadCase } from './case';
  import Verdict from './Verdict.svelte';

  const { account, transaction, at }: { account: string; transaction: string; at: string } = $props();
  const grain = $derived(`account/${account}`);
  const found = new Resource((signal) => loadCase(grain, transaction, at, signal));
  const labelling = new Action();

  const mark = ({ transactionId, merchant, chargedAtMicros }: Alert, fraud: boolean) =>
    labelling.run(async () => {
      const json = { transactionId, merchant, chargedAtMicros, fraud };
      await call('EventService/Ask', { event: { grain, type: 'Labelled', id: newEventId(), json } });
      found.reload();
    });
</script>

{#snippet labelBadge(label?: string)}
  {#if label}<span class={['badge', label === 'fraud' ? 'bad' : 'good']}>marked {label}</span>{/if}
{/snippet}

<div class="stack">
  <Panel title="Decision">
    {#snippet tools()}<span role="status">{@render labelBadge(found.value?.label)}</span>{/snippet}
    <Load from={found}>
      {#if found.value}
        {const { alert, seq } = $derived(found.value)}
        {const {
          probability,
          modelVersion,
          rule,
          unavailable = [],
          contributions = [],
        } = $derived(alert.decision ?? {})}
        {const signs = $derived(
          (alert.reasons ?? []).map((r) => words(r, 'REASON_')).filter((r) => r !== 'rule' && r !== 'model'),
        )}
        {const largest = $derived(Math.max(...contributions.map((c) => Math.abs(c.logOdds ?? 0))))}
        <div class="pad stack">
          <dl class="stats">
            <div>
              <dt>Amount</dt>
              <dd class="wrap">{money(alert.amountCents, alert.currency)}</dd>
            </div>
            <div>
              <dt>Probability of fraud</dt>
              <dd>{probability ? `${decimal(probability * 100)}%` : '–'}</dd>
            </div>
            <div>
              <dt>Score</dt>
              <dd>{alert.score} <Verdict {alert} /></dd>
            </div>
          </dl>
          <dl class="facts">
            <dt>Account</dt>
            <dd><GrainLink name={grain} {seq} text={account} /></dd>
            <dt>Merchant</dt>
            <dd><GrainLink name="merchant/{alert.merchant}" text={alert.merchant} /></dd>
            <dt>Transaction</dt>
            <dd><bdi>{alert.transactionId}</bdi> at <Time at={fromMicros(alert.chargedAtMicros)} /></dd>
            <dt>Decided by</dt>
            <dd>{rule ? `The rule ${rule}` : Number(modelVersion) ? `Model ${modelVersion}` : 'The starter rules'}</dd>
            {#if unavailable.length}<dt>Degraded</dt>
              <dd><bdi>{unavailable.join(' and ')}</bdi> could not be read in time</dd>{/if}
            {#if signs.length}<dt>Signs</dt>
              <dd>{sentence(signs.join(', '))}</dd>{/if}
          </dl>
          <div class="row">
            <button class="bad" onclick={() => mark(alert, true)}>Mark as fraud</button>
            <button class="good" onclick={() => mark(alert, false)}>Mark as genuine</button>
            <span class="muted">{labelling.busy ? 'Saving…' : 'Labels train the model.'}</span>
          </div>
          <Problem error={labelling.error} />
        </div>
        <div class="rule">
          <Table rows={contributions} empty="No feature moved the probability.">
            {#snippet head()}
              <th>Feature</th><th class="number">Value</th><th class="direction">← genuine · fraud →</th><th
                class="number"
              >
                Log-odds
              </th>
            {/snippet}
            {#snippet row({ feature, value, logOdds = 0 })}
              <tr>
                <td class="mono">{feature}</td>
                <td class="number">{decimal(value)}</td>
                <td><Bar signed share={logOdds / largest} tone={logOdds > 0 ? 'bad' : 'good'} /></td>
                <td class="number">{logOdds > 0 ? '+' : ''}{logOdds.toFixed(2)}</td>
              </tr>
            {/snippet}
          </Table>
        </div>
      {:else}
        <p class="empty">The history of {grain} has no such alert. It may have expired.</p>
      {/if}
    </Load>
  </Panel>

  {#if found.value}
    <Panel title="Account history">
      {#snippet tools()}<GrainLink name={grain} text="All events" />{/snippet}
      <Table rows={found.value.charges} empty="The charges have expired.">
        {#snippet head()}<th>Time</th><th>Merchant</th><th class="number">Amount</th><th>Status</th>{/snippet}
        {#snippet row(charge)}
          <tr class={{ selected: charge.transactionId === transaction }}>
            <td class="muted"><Time at={charge.time} /></td>
            <td class="clip">{charge.merchant}</td>
            <td class="number">
              <GrainLink name={grain} seq={charge.seq} text={money(charge.amountCents, charge.currency)} />
            </td>
            <td>
              {#if charge.alert}<Verdict alert={charge.alert} />{/if}
              {@render labelBadge(charge.label)}
            </td>
          </tr>
        {/snippet}
      </Table>
    </Panel>
  {/if}
</div>

<style>
  .direction {
    width: 40%;
    text-align: center;
  }
  td.clip {
    max-width: 150px;
  }
</style>
