<script lang="ts">
  import GrainLink from '../../components/GrainLink.svelte';
  import Json from '../../components/Json.svelte';
  import Panel from '../../components/Panel.svelte';
  import Time from '../../components/Time.svelte';
  import { clock, shortType } from '../../lib/format';
  import type { HistoryRecord, JsonObject } from '../../lib/messages';
  import { link } from '../../lib/router';
  import Outcome from './Outcome.svelte';
  import Plain from './Plain.svelte';

  interface Props {
    record: HistoryRecord;
    plain: (type: string | undefined, json: JsonObject) => JsonObject | undefined;
  }
  const { record, plain }: Props = $props();
  const parts = $derived([
    ['Payload', record.type, record.payload],
    ['Headers', undefined, record.headers],
    ['Reply', record.reply?.type, record.reply?.payload],
  ] as const);
  const near = $derived(record.time);
</script>

<Panel title="Event {record.seq}: {shortType(record.type) || 'Repair'}">
  {#snippet tools()}<Outcome {record} />{/snippet}
  <div class="pad stack">
    <dl class="facts">
      {#if record.reason}<dt>Reason</dt>
        <dd class="bad">{record.reason}</dd>{/if}
      <dt>Journaled</dt>
      <dd><Time at={record.time} /></dd>
      {#if record.eventTime}<dt>Event time</dt>
        <dd><Time at={record.eventTime} /></dd>{/if}
      {#if record.sender}
        <dt>Caused by</dt>
        <dd><a href={link('follow', { grain: record.sender, position: record.cause, near })}>{record.sender}</a></dd>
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
                <a href={link('follow', { grain: send.grain, cause: record.position, type: send.type, near })}>
                  {send.grain}
                </a>
              {:else if publish}
                Published {shortType(publish.type)} to
                <a href={link('tail', { stream: publish.stream })}>{publish.stream}</a>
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
