<script lang="ts">
  import Filter from '../../components/Filter.svelte';
  import Load from '../../components/Load.svelte';
  import Pager from '../../components/Pager.svelte';
  import Panel from '../../components/Panel.svelte';
  import StreamLink from '../../components/StreamLink.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { call } from '../../lib/api';
  import { count, integer } from '../../lib/format';
  import type { Int64 } from '../../lib/messages';
  import { localPage } from '../../lib/page';
  import { Resource } from '../../lib/resource.svelte';
  import { param } from '../../lib/router';

  interface Status extends Partial<Record<'lag' | 'leased' | 'acked' | 'deadLettered', Int64>> {
    subscription: {
      name: string;
      stream: string;
      deadLetterTopic?: string;
      kind?: { kind?: string; app?: string };
      webhook?: object;
      kafka?: object;
    };
    lagTruncated?: boolean;
    oldestTime?: string;
    consumers?: string[];
    lastError?: string;
  }

  // Counting lag reads the backlog, so it is refreshed slowly.
  const list = new Resource(
    (signal) => call<{ subscriptions?: Status[] }>('messaging.v1.SubscriptionService/ListSubscriptions', {}, signal),
    { every: 10 },
  );
  const filter = $derived(param('filter').trim());
  const matches = ({ subscription: s }: Status) => s.name.includes(filter) || s.stream.includes(filter);
  const page = $derived(localPage(list.value?.subscriptions?.filter(matches) ?? []));

  function destination({ subscription: { kind, webhook, kafka }, consumers = [] }: Status) {
    if (kind?.app) return `app ${kind.app}`;
    return kind
      ? `kind ${kind.kind}`
      : webhook
        ? 'webhook'
        : kafka
          ? 'Kafka'
          : consumers.length
            ? count(consumers.length, 'consumer')
            : 'consumers, none active';
  }
</script>

<h1>Subscriptions</h1>
<Filter label="Name or stream" name="filter" placeholder="Any" />
<Panel title="Progress">
  {#snippet tools()}<Pager next={page.next} /><button class="small" onclick={list.reload}>Refresh</button>{/snippet}
  <Load from={list}>
    <Table
      stacked
      rows={page.rows}
      key={(s) => s.subscription.name}
      empty={filter ? 'No subscription matches.' : 'No subscriptions. Create one with “granary subscription create”.'}
    >
      {#snippet head()}
        <th>Subscription</th><th>Stream</th><th>Delivers to</th>
        {#each ['Lag', 'Oldest waiting', 'Leased', 'Acked', 'Dead letters'] as title (title)}<th class="number">
            {title}
          </th>{/each}
        <th>Last error</th>
      {/snippet}
      {#snippet row(s)}
        {const { name, stream, deadLetterTopic } = $derived(s.subscription)}
        <tr>
          <td class="clip"><strong>{name}</strong></td>
          <td class="clip"><StreamLink name={stream} /></td>
          <td class="muted" title={s.consumers?.join(', ')}>{destination(s)}</td>
          <td class={['number', { warn: s.lag }]} data-label="Lag">{s.lagTruncated ? '≥ ' : ''}{integer(s.lag)}</td>
          <td class="number muted" data-label="Oldest waiting"><Time at={s.oldestTime} /></td>
          <td class="number" data-label="Leased">{integer(s.leased)}</td>
          <td class="number" data-label="Acked">{integer(s.acked)}</td>
          <td class="number" data-label="Dead letters">
            {#if s.deadLettered && deadLetterTopic}
              <StreamLink name={deadLetterTopic} text={integer(s.deadLettered)} />
            {:else}
              {integer(s.deadLettered)}
            {/if}
          </td>
          <td class={['wrap', s.lastError ? 'bad' : 'muted']} data-label="Last error">{s.lastError ?? '–'}</td>
        </tr>
      {/snippet}
    </Table>
  </Load>
</Panel>
