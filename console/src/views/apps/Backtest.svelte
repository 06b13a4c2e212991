<script lang="ts">
  import { onDestroy } from 'svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import { callApps, type Spec } from '../../lib/apps';
  import { count } from '../../lib/format';
  import { Action } from '../../lib/resource.svelte';
  import { backtest, defaultPeriod, periods, type Progress, type Report } from './backtest';
  import BacktestReport from './BacktestReport.svelte';
  import { periodStart } from './daily';
  import type { Stats } from './stats';

  /** The events are those on which the source decides. */
  const {
    app,
    spec,
    source,
    events,
    valid,
  }: { app: string; spec: Spec; source: string; events: string[]; valid: boolean } = $props();
  const action = new Action();
  let event = $state<string>();
  let chosenDays = $state<number>();
  const days = $derived(chosenDays ?? defaultPeriod(spec, event ?? events[0]));
  let progress = $state.raw<Progress>({});
  let result = $state.raw<{ source: string; report: Report }>();
  let running = $state.raw<AbortController>();
  let canceled = $state(false);

  /** The period ends with the newest decision, because an imported history may have ended long ago. */
  async function start(type: string, length: number, signal: AbortSignal) {
    if (!length) return undefined;
    const stats = await callApps<Stats>('GetAppStats', { app, days: 400 }, signal);
    return periodStart(stats.days ?? [], type, length);
  }

  async function run() {
    const message = { source, event: events.length > 1 ? event : undefined };
    const { signal } = (running = new AbortController());
    [progress, result, canceled] = [{}, undefined, false];
    try {
      const from = await start(message.event ?? events[0], days, signal);
      result = { source: message.source, report: await backtest({ ...message, from }, signal, (p) => (progress = p)) };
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
      <select aria-label="Event" bind:value={event}>
        {#each events as name (name)}<option>{name}</option>{/each}
      </select>
    {/if}
    <select aria-label="Period" bind:value={() => days, (chosen) => (chosenDays = chosen)}>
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
