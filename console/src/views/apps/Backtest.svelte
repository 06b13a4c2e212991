<!-- @component Runs a backtest, and shows its report for as long as its period, event and active version apply. -->
<script lang="ts" module>
  /** The last backtest outlives the view, so that it is still there after a visit to one of its examples. */
  let last = $state.raw<{ basis: string; event: string; days: number; source: string; report: Report }>();
</script>

<script lang="ts">
  import { onDestroy, untrack } from 'svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import { type AppVersion, callApps } from '../../lib/apps';
  import { count } from '../../lib/format';
  import { Action } from '../../lib/resource.svelte';
  import { session } from '../../lib/session.svelte';
  import { backtest, defaultPeriod, periods, type Progress, type Report } from './backtest';
  import BacktestReport from './BacktestReport.svelte';
  import { periodStart } from './daily';
  import type { Stats } from './stats';

  interface Props {
    app: string;
    active: AppVersion;
    source: string;
    /** Those on which the source decides. */
    events: string[];
    valid: boolean;
  }
  const { app, active, source, events, valid }: Props = $props();
  const action = new Action();
  const basis = $derived(JSON.stringify([session.principal, app, active.number, active.applyTime]));
  const resumed = untrack(() => (last?.basis === basis ? last : undefined));
  let chosenEvent = $state(resumed?.event);
  let chosenDays = $state(resumed?.days);
  const event = $derived(events.find((name) => name === chosenEvent) ?? events[0]);
  const days = $derived(chosenDays ?? defaultPeriod(active.spec ?? {}, event));
  const result = $derived(last?.basis === basis && last.event === event && last.days === days ? last : undefined);
  let progress = $state.raw<Progress>({});
  let running = $state.raw<AbortController>();
  let canceled = $state(false);

  /** The period ends with the newest decision, because an imported history may have ended long ago. */
  async function start(type: string, length: number, signal: AbortSignal) {
    if (!length) return undefined;
    const stats = await callApps<Stats>('GetAppStats', { app, days: 400 }, signal);
    return periodStart(stats.days ?? [], type, length);
  }

  async function run() {
    const asked = { basis, event, days, source };
    const message = { source, event: events.length > 1 ? event : undefined };
    const { signal } = (running = new AbortController());
    [progress, last, canceled] = [{}, undefined, false];
    try {
      const from = await start(event, days, signal);
      last = { ...asked, report: await backtest({ ...message, from }, signal, (p) => (progress = p)) };
    } catch (error) {
      if (!signal.aborted) throw error;
      canceled = true;
    }
  }
  onDestroy(() => running?.abort());
</script>

<Panel title="Backtest">
  {#snippet tools()}
    {#if events.length > 1}
      <select aria-label="Event" disabled={action.busy} bind:value={() => event, (chosen) => (chosenEvent = chosen)}>
        {#each events as name (name)}<option>{name}</option>{/each}
      </select>
    {/if}
    <select aria-label="Period" disabled={action.busy} bind:value={() => days, (chosen) => (chosenDays = chosen)}>
      {#each Object.entries(periods) as [title, value] (title)}<option {value}>{title}</option>{/each}
    </select>
    <button
      aria-disabled={!valid && !action.busy}
      onclick={() => (action.busy ? running?.abort() : valid && action.run(run))}
    >
      {action.busy ? 'Cancel backtest' : 'Run backtest'}
    </button>
  {/snippet}
  {#if action.error}
    <div class="pad"><Problem error={action.error} /></div>
  {:else if action.busy}
    <p class="pad row">
      <progress aria-label="Backtest"></progress>
      Read {count(progress.read ?? 0, 'record')}, tested {count(progress.tested ?? 0, 'event')}
      ({count(progress.steps ?? 0, 'step')})
    </p>
  {:else if result}
    {#if result.source !== source}<p class="pad warn">The file has changed since this backtest.</p>{/if}
    <BacktestReport report={result.report} />
  {:else}
    <p class="empty">
      {canceled
        ? 'The backtest was canceled.'
        : 'Decides on the stored events as this file would have, and changes nothing.'}
    </p>
  {/if}
  <span class="hidden" role="status">{result ? 'The backtest has ended.' : ''}</span>
</Panel>
