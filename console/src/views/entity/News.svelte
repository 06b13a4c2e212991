<!-- @component What has happened since an event, such as a failure or refunds, oldest first. -->
<script lang="ts">
  import Problem from '../../components/Problem.svelte';
  import type { Spec } from '../../lib/apps';
  import { Resource } from '../../lib/resource.svelte';
  import { amountUnit, withUnit } from '../review/units';
  import { currencyOfEvent } from './members';
  import { type EventWithNews, readNews } from './news';

  const { app, spec, event }: { app: string; spec: Spec; event: EventWithNews } = $props();
  const news = new Resource((signal) => readNews(app, event, signal), { keep: true });
  const currency = $derived(currencyOfEvent(spec, event.stored!.type, event.stored!.json));
</script>

<Problem error={news.error} retry={news.reload} />
{#if news.value?.length}
  <ol class="row" aria-label="Labels">
    {#each news.value as { name, value, amount, item }, i (i)}
      {const corrected = $derived(news.value.slice(i).some((later) => later.name === name && !later.value !== !value))}
      <li class={['badge', value && !corrected ? 'warn' : 'muted']}>
        <svelte:element this={corrected ? 's' : 'span'}>{value ? name : `not ${name}`}</svelte:element>
        {#if item}<bdi>{item}</bdi>{/if}
        {#if amount}<bdi>{withUnit({ doubleValue: amount }, amountUnit(spec, name), currency)}</bdi>{/if}
      </li>
    {/each}
  </ol>
{/if}

<style>
  ol {
    gap: 4px;
    margin: 4px 0 0;
    padding: 0;
    list-style: none;
  }
</style>
