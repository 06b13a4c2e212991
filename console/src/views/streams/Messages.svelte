<script lang="ts">
  import { untrack } from 'svelte';
  import { SvelteSet } from 'svelte/reactivity';
  import Feed from '../../components/Feed.svelte';
  import GrainLink from '../../components/GrainLink.svelte';
  import Json from '../../components/Json.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { actorLink, splitActor } from '../../lib/actors';
  import { shorten, shortType } from '../../lib/format';
  import { showKey } from '../../lib/keys';
  import { splitGrain } from '../../lib/kinds';
  import type { StreamMessage } from '../../lib/messages';
  import { may } from '../../lib/roles';
  import { splitStream } from '../../lib/streams';
  import { Tail } from '../../lib/tail.svelte';

  const { name, prefix }: { name: string; prefix: string } = $props();
  const { stream, app } = untrack(() => splitStream(name));
  const scope = app ? `${app}/` : '';
  const tail = untrack(() => new Tail(stream, scope + prefix));
  const open = new SvelteSet<string>();

  /** Returns the actor that has published a message. Its grain is one of the app's outlets. */
  const actorOf = ({ grain, key }: StreamMessage) =>
    stream === 'app.actors' && grain && key ? `${splitGrain(grain).key.split('/')[0]}/${key}` : undefined;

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
      {const actor = $derived(actorOf(m))}
      <!-- The key is shown as the prefix selects it. -->
      {const key = $derived(showKey((actor ?? m.key)?.slice(scope.length) || '–'))}
      <tr>
        <td class="muted"><Time at={m.time} /></td>
        <td class="clip" title={key}>
          {#if actor && may('read', `app/${splitActor(actor).app}`)}
            <a href={actorLink(splitActor(actor))}>{key}</a>
          {:else if m.grain}
            <GrainLink name={m.grain} text={key} />
          {:else}
            {key}
          {/if}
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
