<script lang="ts">
  import Bar from '../../components/Bar.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Person from '../../components/Person.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { decimal, sentence } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { link } from '../../lib/router';
  import { readingsOf } from '../entity/features';
  import Neighbourhood from '../neighbourhood/Neighbourhood.svelte';
  import { amountText, appOf, type Details, fieldsOf, getDefinitions, toState, valueText } from './cases';
  import Fact from './Fact.svelte';
  import { eventCurrency, factOf, groupsOf } from './facts';
  import Features from './Features.svelte';
  import KeyRow from './KeyRow.svelte';
  import Outcome from './Outcome.svelte';
  import Payments from './Payments.svelte';
  import State from './State.svelte';
  import Timeline from './Timeline.svelte';
  import { memberText } from './units';

  const { details }: { details: Details } = $props();
  const { case: c, decision, reasons = [], label } = $derived(details);
  const {
    scores = [],
    contributions = [],
    unavailable = [],
    features = [],
    untrained,
    stopped,
    holdout,
  } = $derived(decision);
  const failed = $derived(decision.failed?.filter((rule) => !untrained?.includes(rule)) ?? []);
  const app = $derived(appOf(c.source));
  const version = $derived(decision.version);
  const definitions = new Resource(async (signal) => (app ? getDefinitions(app, version, signal) : undefined));
  const currency = $derived(eventCurrency(definitions.value?.decided ?? {}, details));
  const readings = $derived(readingsOf(features, decision.row));
  const largest = $derived(Math.max(...contributions.map(({ effect = 0 }) => Math.abs(effect))));
  const model = $derived(Number(scores[0]?.training) ? `Model ${scores[0].training}` : 'The starter rules');

  function degradedText(names: string[]) {
    const named = (prefix: string) => names.filter((n) => n.startsWith(prefix)).map((n) => n.slice(prefix.length));
    const unread = names.filter((name) => !/^(feed|timer):/.test(name));
    return [
      ...(unread.length ? [`${unread.join(' and ')} could not be read in time`] : []),
      ...named('feed:').map((name) => `events of the subscription ${name} may have been missing or out of order`),
      ...named('timer:').map((name) => `the timer ${name} may have been overdue`),
    ].join('; ');
  }
</script>

{#snippet pairs(all: string[][])}
  <dl class="pad pairs">
    {#each all as [name, text] (name)}
      <div>
        <dt class="mono muted wrap">{name}</dt>
        <dd class="wrap"><bdi>{text}</bdi></dd>
      </div>
    {/each}
  </dl>
{/snippet}

<Panel title="Decision">
  {#snippet tools()}
    {#if c.state}<State state={c.state} />{/if}
    {#if c.markTime}
      <span class="muted wrap">
        by <Person principal={c.reviewer ?? 'a label'} name={c.reviewerName} /> at <Time at={c.markTime} />
      </span>
    {/if}
  {/snippet}
  <div class="pad stack">
    {#if c.contradiction}
      {const { verdict, reviewer, reviewerName, note } = $derived(c.contradiction.verdict)}
      <p class="notice warn">
        <strong>Open again.</strong>
        <Person principal={reviewer} name={reviewerName} /> marked this case as
        {verdict}{#if note}: “<bdi>{note}</bdi>”{/if}. Then a label arrived that says
        {verdict === 'fraud' ? 'genuine' : 'fraud'}. It is dated <Time at={c.contradiction.labelTime} />, before that
        verdict, so the verdict counts until you mark the case again.
      </p>
    {/if}
    <dl class="stats">
      <div>
        <dt>Outcome</dt>
        <dd class="outcome"><Outcome outcome={c.outcome} /></dd>
      </div>
      {#if c.amount !== undefined}
        <div>
          <dt>Amount</dt>
          <dd class="wrap">{amountText(c).join(' ')}</dd>
        </div>
      {/if}
      {#if decision.points !== undefined}
        <div>
          <dt>Points</dt>
          <dd>{decision.points}</dd>
        </div>
      {/if}
      {#each scores as { model, value, shadow } (model)}
        <div>
          <dt class="wrap">{app ? `Score of ${model}` : 'Probability of fraud'}{shadow ? ' (shadow)' : ''}</dt>
          <dd>{value === undefined ? '–' : app ? decimal(value) : `${decimal(value * 100)}%`}</dd>
        </div>
      {/each}
    </dl>
    <dl class="facts prose">
      <dt>Event</dt>
      <dd>{c.event} <bdi>{c.id}</bdi> at <Time at={c.time} /></dd>
      <dt>Decided by</dt>
      <dd>
        {#if c.rule === 'block_list'}The block list{decision.listed ? ` of ${decision.listed}` : ''}
        {:else if c.rule === 'allow_list'}The allow list{decision.listed ? ` of ${decision.listed}` : ''}
        {:else if c.rule}The rule <bdi>{c.rule}</bdi>
        {:else}{app ? 'The default outcome' : model}{/if}
        {#if app}in <a href={link('app', { name: app })}>{app}</a>, version {decision.version}{/if}
      </dd>
      {#if reasons.length}
        <dt>{app ? 'Condition' : 'Signs'}</dt>
        <dd class={{ mono: app }}>{app ? reasons[0] : sentence(reasons.join(', '))}</dd>
      {/if}
      {#if stopped}
        <dt>Stopped</dt>
        <dd>The event did not take place, so it counts as genuine only with a label</dd>
      {/if}
      {#if holdout}
        <dt>Held out</dt>
        <dd>Instead of {holdout.outcome} by {holdout.rule}; its label has the weight {decimal(holdout.weight)}</dd>
      {/if}
      {#if untrained}
        <dt>No model yet</dt>
        <dd>{untrained.join(', ')}</dd>
      {/if}
      {#if failed.length}
        <dt>Failed rules</dt>
        <dd>{failed.join(', ')}</dd>
      {/if}
      {#if unavailable.length}
        <dt>Degraded</dt>
        <dd><bdi>{degradedText(unavailable)}</bdi></dd>
      {/if}
      {#if c.state === toState('failed')}
        <dt>Closed</dt>
        <dd>The payment has failed, so it needs no verdict</dd>
      {/if}
      {#if c.note}
        <dt>Note</dt>
        <dd><bdi>{c.note}</bdi></dd>
      {/if}
      {#if c.name || label}
        <dt>Marking</dt>
        <dd>{label ? `Sends the label ${label}` : 'Sends no label for this event'}</dd>
      {/if}
    </dl>
  </div>
  {#if contributions.length}
    <div class="rule">
      <Table rows={contributions}>
        {#snippet head()}
          {#if definitions.value}<th colspan="2">Feature</th>{:else}<th>Feature</th><th class="number">Value</th>{/if}
          <th class="direction">← genuine · fraud →</th>
          <th class="number">Effect</th>
        {/snippet}
        {#snippet row({ model, feature, value, effect = 0 })}
          <tr>
            {#if definitions.value}
              {const reading = $derived(readings.get(feature) ?? { value: value ?? {} })}
              <td colspan="2">
                {#if scores.length > 1}<span class="mono muted">{model}</span>{/if}
                <Fact fact={factOf(definitions.value.decided, details, feature, reading)} />
              </td>
            {:else}
              <td class="mono wrap">{scores.length > 1 ? `${model}: ` : ''}{feature}</td>
              <td class="number clip"><bdi>{valueText(value)}</bdi></td>
            {/if}
            <td class="direction"><Bar signed share={effect / largest} tone={effect > 0 ? 'bad' : 'good'} /></td>
            <td class="number">{effect > 0 ? '+' : ''}{effect.toFixed(2)}</td>
          </tr>
        {/snippet}
      </Table>
    </div>
  {/if}
</Panel>

{#if app || details.verdicts}<Timeline {details} spec={definitions.value?.active} {currency} />{/if}

{#if decision.lookups}
  <Panel title="Lookups in lists">
    <Table stacked rows={decision.lookups}>
      {#snippet head()}<th>List</th><th>Key</th><th>Entry</th><th>Values</th>{/snippet}
      {#snippet row({ list, key, entry, columns = [], values = [] })}
        <tr>
          <td class="mono wrap">{list}</td>
          <td class="wrap" data-label="Key"><bdi>{key}</bdi></td>
          <td class="wrap" data-label="Entry"><bdi>{entry ?? '–'}</bdi></td>
          <td class="wrap"><bdi>{columns.map((column, i) => `${column}: ${valueText(values[i])}`).join(', ')}</bdi></td>
        </tr>
      {/snippet}
    </Table>
  </Panel>
{/if}

{#if details.keys}
  <Panel title="Keys">
    <Load from={definitions}>
      {#snippet children({ active })}
        <div class="pad stack keys">
          {#each details.keys ?? [] as { entity: name, role, key } (`${role}/${key}`)}
            {const entity = $derived(active.entities?.find((e) => e.name === name))}
            {#if entity}<KeyRow {app} {entity} {role} {key} />{/if}
          {/each}
        </div>
      {/snippet}
    </Load>
  </Panel>
{/if}

{#if app && features.length}
  <Panel title="Features at the decision">
    <p class="pad muted">
      The features count only the events before this one.
      {#if currency}Their amounts are shown in <bdi>{currency}</bdi>, but other currencies were not converted.{/if}
    </p>
    <Load from={definitions}>
      {#snippet children(loaded)}<Features groups={groupsOf(loaded, details)} />{/snippet}
    </Load>
  </Panel>
{/if}

{#if c.entities?.length}<Neighbourhood of={c} />{/if}

{#if app}
  {const members = $derived(fieldsOf(details.json).map(([name, text]) => [name, memberText(name, text, currency)]))}
  <Panel title="Event">{@render pairs(members)}</Panel>
{:else}
  <Payments account={c.entities![0].key} id={c.id} />
  {#if features.length}
    <Panel title="Features at the decision">
      {@render pairs(features.map((feature, i) => [feature, valueText(decision.row?.values?.[i])]))}
    </Panel>
  {/if}
{/if}

<style>
  .outcome :global(.badge) {
    font-size: 15px;
    font-weight: 600;
  }
  .direction {
    width: 36%;
    text-align: center;
  }
  .keys {
    gap: 6px;
  }
  td.clip {
    max-width: 110px;
  }
  .pairs {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(230px, 1fr));
    gap: 3px 28px;
  }
  .pairs div {
    display: flex;
    align-items: baseline;
    justify-content: space-between;
    gap: 12px;
  }
  .pairs dt {
    flex: none;
    max-width: 75%;
  }
  .pairs dd {
    text-align: right;
  }
  @media (width < 500px) {
    .direction {
      display: none;
    }
  }
</style>
