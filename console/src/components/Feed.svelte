<!-- @component The frame around a live list: its connection, pausing, and loading earlier messages. -->
<script lang="ts">
  import type { Snippet } from 'svelte';
  import { hasCode } from '../lib/api';
  import { integer } from '../lib/format';
  import { type Tail, tailLength } from '../lib/tail.svelte';
  import Panel from './Panel.svelte';
  import Problem from './Problem.svelte';

  const { title, tail, empty, children }: { title: string; tail: Tail; empty: string; children: Snippet } = $props();
</script>

<Panel {title}>
  {#snippet tools()}
    {#if tail.messages.length === tailLength}<span class="muted">latest {tailLength}</span>{/if}
    {#if !tail.connected}
      <span class="badge muted">{tail.error ? 'disconnected' : 'connecting'}</span>
    {:else}
      <span class={['badge', tail.paused ? 'warn' : 'good']}>{tail.paused ? 'paused' : 'live'}</span>
    {/if}
    <button class="small" onclick={tail.togglePause}>{tail.paused ? 'Resume' : 'Pause'}</button>
  {/snippet}
  {#if tail.error && !hasCode(tail.error, 'disconnected')}<div class="pad"><Problem error={tail.error} /></div>{/if}
  {#if tail.messages.length}
    <div class="list">{@render children()}</div>
  {:else if hasCode(tail.error, 'disconnected')}
    <p class="empty">Waiting for the node.</p>
  {:else if !tail.error}
    <p class="empty">{{ loading: 'Loading…', loaded: empty, skipped: 'Waiting for new messages.' }[tail.earlier]}</p>
  {/if}
  {#if tail.connected && tail.earlier !== 'loaded' && tail.messages.length < tailLength}
    <div class="row pad rule muted">
      {#if tail.earlier === 'loading'}
        <span class="grow">Reading earlier messages: {integer(tail.scanned)} so far</span>
        <button class="small" onclick={tail.stopLoading}>Stop</button>
      {:else}
        <span class="grow">Earlier messages need a scan of the journal.</span>
        <button class="small" onclick={() => tail.loadEarlier()}>Load earlier</button>
      {/if}
    </div>
  {/if}
</Panel>

<style>
  .list {
    --table-height: max(320px, 100vh - 170px);
  }
  @media (width < 1000px) {
    .list {
      --table-height: 50vh;
    }
  }
</style>
