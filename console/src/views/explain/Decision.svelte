<!-- @component One decision of an app, whether or not it is in the review queue. -->
<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { callApps, getApp } from '../../lib/apps';
  import { count } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { link, param } from '../../lib/router';
  import RankedList from '../apps/RankedList.svelte';
  import Case from '../review/Case.svelte';
  import { getCase } from '../review/cases';
  import type { Explanation } from './explanation';
  import Rules from './Rules.svelte';
  import Verdict from './Verdict.svelte';

  const [app, event, id] = $derived(['app', 'event', 'id'].map(param));
  // A verdict's label arrives after the verdict.
  const page = new Resource(
    async (signal) => {
      const decision = { app, event, id };
      const explained = await callApps<Explanation>('ExplainDecision', decision, signal);
      return { explained, details: explained.decision && (await getCase({ decision }, signal)) };
    },
    { every: 3, pausePerLoad: 10 },
  );
  const ranked = $derived(page.value?.explained.ranking && page.value.explained.event);
  const spec = new Resource(async (signal) => (ranked ? ((await getApp(app, signal)).active?.spec ?? {}) : undefined));
</script>

<div class="row">
  <h1 class="grow">
    <a href={link('app', { name: app })}>{app || 'Apps'}</a><span class="muted">/</span>{page.value?.explained.event ??
      event}<span class="muted">/</span><bdi>{id}</bdi>
  </h1>
  {#if page.value?.details?.case.name}
    <a href={link('review', { source: `app/${app}`, state: 'any', key: id, case: page.value.details.case.name })}>
      Find in the review queue
    </a>
  {/if}
</div>
<Load from={page}>
  {#snippet children({ explained, details })}
    {#if explained.retractTime}
      <p class="notice warn">
        Retracted <Time at={explained.retractTime} />. This event counts in no feature, training set or backtest.
      </p>
    {/if}
    {#if explained.repeats}
      <p class="notice warn">
        {count(explained.repeats, 'later event')} had the same id. This page shows the first, which the labels apply to.
      </p>
    {/if}
    {#if ranked}
      <Load from={spec}>
        {#snippet children(spec)}<RankedList {app} {spec} event={ranked} {id} />{/snippet}
      </Load>
    {:else}
      <div class="split" style:--columns="3fr 2fr">
        <div class="stack">
          {#if details}
            {#if !explained.retractTime && may('label', details.case.source)}
              <Verdict {details} onmark={page.reload} />
            {/if}
            <Case {details} />
          {:else}
            <Panel title="Event">
              <p class="pad">This event of <Time at={explained.time} /> was stored without a decision.</p>
              <p class="pad rule mono wrap">{explained.json}</p>
            </Panel>
          {/if}
        </div>
        <div class="stack">
          <Panel title="Labels">
            <Table rows={explained.labels ?? []} empty="No label has arrived.">
              {#snippet head()}<th>Label</th><th>Value</th><th class="number">Time</th>{/snippet}
              {#snippet row({ name, value = false, time })}
                <tr><td class="wrap">{name}</td><td>{value}</td><td class="number muted"><Time at={time} /></td></tr>
              {/snippet}
            </Table>
          </Panel>
          {#if explained.decision}<Rules decision={explained.decision} rules={explained.rules} />{/if}
        </div>
      </div>
    {/if}
  {/snippet}
</Load>
