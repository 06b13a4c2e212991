<script lang="ts">
  import GrainLink from '../../components/GrainLink.svelte';
  import Json from '../../components/Json.svelte';
  import Panel from '../../components/Panel.svelte';
  import StreamLink from '../../components/StreamLink.svelte';
  import Time from '../../components/Time.svelte';
  import { belongsToApps } from '../../lib/apps';
  import { clock, shortType } from '../../lib/format';
  import { outcomeOf } from '../../lib/journal';
  import { splitGrain } from '../../lib/kinds';
  import type { HistoryRecord, JsonObject } from '../../lib/messages';
  import { link } from '../../lib/router';
  import { appStreams } from '../../lib/streams';
  import Outcome from './Outcome.svelte';
  import Plain from './Plain.svelte';
  import Reason from './Reason.svelte';

  interface Props {
    grain: string;
    record: HistoryRecord;
    plain: (type: string | undefined, json: JsonObject) => JsonObject | undefined;
  }
  const { grain, record, plain }: Props = $props();
  const parts = $derived([
    ['Payload', record.type, record.payload],
    ['Headers', undefined, record.headers],
    ['Reply', record.reply?.type, record.reply?.payload],
  ] as const);
  const near = $derived(record.time);
  const { reason, retryOf } = $derived(outcomeOf(record));

  /** Names the part of a stream that a grain's messages are in. */
  function ownPart(stream: string) {
    const { kind, key } = splitGrain(grain);
    return belongsToApps(kind) && appStreams.includes(stream) ? `${stream}/${key.split('/')[0]}` : stream;
  }
</script>

<Panel title="Event {record.seq}: {shortType(record.type) || 'Repair'}">
  {#snippet tools()}<Outcome {record} />{/snippet}
  <div class="pad stack">
    <dl class="facts">
      {#if reason}<dt>Reason</dt>
        <dd class="bad"><Reason {grain} text={reason} /></dd>{/if}
      <dt>Journaled</dt>
      <dd><Time at={record.time} /></dd>
      {#if record.eventTime}<dt>Event time</dt>
        <dd><Time at={record.eventTime} /></dd>{/if}
      {#if retryOf}
        <dt>Retry of</dt>
        <dd><GrainLink name={grain} seq={retryOf} text="event {retryOf}" /></dd>
      {:else if record.sender}
        <dt>Caused by</dt>
        <dd>
          <GrainLink
            name={record.sender}
            href={link('follow', { grain: record.sender, position: record.cause, near })}
          />
        </dd>
      {/if}
      {#if record.reminder}<dt>Reminder</dt>
        <dd>{record.reminder}</dd>{/if}
      {#if record.id}<dt>Id</dt>
        <dd>{record.id}</dd>{/if}
      {#if record.source}<dt>Source</dt>
        <dd>{record.source}</dd>{/if}
    </dl>
    {#each parts as [title, type, value] (title)}
      {#if value}
        {const shown = $derived(plain(type, value))}
        <div class="stack tight">
          <h3>{title}</h3>
          {#if shown && Object.keys(shown).length}<Plain value={shown} />{:else}<Json {value} />{/if}
        </div>
      {/if}
    {/each}
    {#if record.effects}
      <div class="stack tight wrap">
        <h3>Effects</h3>
        {#each record.effects as { send, publish, remind, answer, cancel }, i (i)}
          {const message = $derived(send ?? publish ?? remind ?? answer)}
          <div>
            <p>
              {#if send}
                Sent {shortType(send.type)} to
                <GrainLink
                  name={send.grain}
                  href={link('follow', { grain: send.grain, cause: record.position, type: send.type, near })}
                />
              {:else if publish}
                Published {shortType(publish.type)} to
                <StreamLink name={ownPart(publish.stream)} />
              {:else if remind}
                Set a reminder for {shortType(remind.type)} at {clock(remind.due)}
              {:else if answer}
                Answered event {answer.seq} of <GrainLink name={answer.grain} seq={answer.seq} />
              {:else if cancel}
                Canceled reminder {cancel.id}
              {:else}
                Deferred its reply
              {/if}
            </p>
            {#if message?.payload}<Json name="message" value={message.payload} depth={2} />{/if}
          </div>
        {/each}
      </div>
    {/if}
  </div>
</Panel>
