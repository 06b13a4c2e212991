<script lang="ts">
  import { untrack } from 'svelte';
  import { SvelteSet } from 'svelte/reactivity';
  import Feed from '../../components/Feed.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Json from '../../components/Json.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { shorten, shortType } from '../../lib/format';
  import type { StreamMessage } from '../../lib/messages';
  import { Tail } from '../../lib/tail.svelte';

  const { stream, prefix }: { stream: string; prefix: string } = $props();
  const tail = untrack(() => new Tail(stream, prefix));
  const open = new SvelteSet<string>();

  // A topic's payload is shown as it was published: parsing it could round its numbers.
  function text({ json, data, tombstone }: StreamMessage) {
    if (json === undefined) return tombstone ? '(tombstone)' : `base64: ${data ?? ''}`;
    return typeof json === 'string' ? json || '(empty)' : JSON.stringify(json);
  }
</script>

<Feed title="Messages" {tail} empty="No messages yet. New ones appear here.">
  <Table stacked rows={tail.messages.toReversed()} key={(m) => m.id}>
    {#snippet head()}<th>Time</th><th>Key</th><th>Type</th><th>Payload</th>{/snippet}
    {#snippet row(m)}
      <tr>
        <td class="muted"><Time at={m.time} /></td>
        <td class="clip" title={m.key}>
          {#if m.grain}<GrainLink name={m.grain} text={m.key} />{:else}{m.key ?? '–'}{/if}
        </td>
        <td class="muted">{shortType(m.type) || '–'}</td>
        <td class="payload">
          <details ontoggle={(e) => (e.currentTarget.open ? open.add(m.id) : open.delete(m.id))}>
            <summary class="clip mono">{shorten(text(m), 240)}</summary>
            {#if open.has(m.id)}
              <div class="pad stack tight">
                {#if m.type && m.json}<Json value={m.json} />{:else}<pre>{text(m)}</pre>{/if}
                {#if m.headers}<Json name="headers" value={m.headers} depth={1} />{/if}
              </div>
            {/if}
          </details>
        </td>
      </tr>
    {/snippet}
  </Table>
</Feed>

<style>
  td {
    vertical-align: baseline;
  }
  .payload {
    width: 100%;
    min-width: 260px;
    max-width: 0;
  }
</style>
