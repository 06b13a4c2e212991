<!-- @component An app's endpoints, and the requests and events of its actors that wait or have failed. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { actorLink, splitActor } from '../../lib/actors';
  import type { App } from '../../lib/apps';
  import { integer } from '../../lib/format';
  import { showKey } from '../../lib/keys';
  import { elapsed } from '../entity/features';
  import { requestRows, waitingText } from './requests';

  const { app }: { app: App } = $props();
  const rows = $derived(requestRows(app.active?.spec?.endpoints, app.requests));
</script>

{#if rows.length}
  <Panel title="Requests">
    <Table stacked {rows} key={(row) => row.endpoint ?? ''}>
      {#snippet head()}<th>Endpoint</th><th>Waiting</th><th>Retrying</th><th>Failed</th>{/snippet}
      {#snippet row(status)}
        {const { endpoint, declared, oldest, retrying, retryReason, failures, lastFailure } = $derived(status)}
        <tr>
          <td class="wrap">
            {#if declared}
              <strong>{endpoint}</strong>
              <p class="mono"><bdi>{declared.url}</bdi></p>
              <p class="muted">retried for {elapsed(Number(declared.timeoutMicros) / 1e6)}</p>
            {:else if endpoint}
              <strong>{endpoint}</strong> <span class="badge muted">removed</span>
            {:else}
              Events that actors send
            {/if}
          </td>
          <td class="wrap" data-label="Waiting">
            {waitingText(status, status.waiting)}
            {#if oldest}<p class="muted">since <Time at={oldest} /></p>{/if}
          </td>
          <td class="wrap" data-label="Retrying">
            <span class={['badge', retrying ? 'warn' : 'good']}>{waitingText(status, retrying)}</span>
            {#if retryReason}<p><bdi class="mono">{retryReason}</bdi></p>{/if}
          </td>
          <td class="wrap" data-label="Failed">
            <span class={['badge', failures ? 'bad' : 'good']}>{integer(failures)}</span>
            {#if lastFailure}
              <p class="prose">
                The latest was <code><bdi>{lastFailure.method}</bdi></code> of
                <a href={actorLink(splitActor(`${app.name}/${lastFailure.key}`))}>
                  <bdi>{showKey(lastFailure.key)}</bdi>
                </a>
                at <Time at={lastFailure.time} />: <bdi class="mono">{lastFailure.reason}</bdi>
              </p>
            {/if}
          </td>
        </tr>
      {/snippet}
    </Table>
  </Panel>
{/if}

<style>
  td {
    vertical-align: top;
  }
</style>
