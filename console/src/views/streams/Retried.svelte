<!-- @component The outcome of a dead letter's retry. For an actor's event or HTTP request, it awaits the result. -->
<script lang="ts">
  import GrainLink from '../../components/GrainLink.svelte';
  import { actorKind } from '../../lib/actors';
  import { messageOf } from '../../lib/api';
  import { awaitRecord, outcomeOf, range } from '../../lib/journal';
  import { splitGrain } from '../../lib/kinds';
  import type { HistoryRecord, Result } from '../../lib/messages';
  import { Resource } from '../../lib/resource.svelte';
  import Reason from '../grain/Reason.svelte';

  type Ending = { text: string; seq?: string; failure?: string };

  const { grain, result }: { grain: string; result: Result } = $props();
  let sent = $state(false);

  const turnEnding = (failure?: string) => ({ text: failure ? 'The retry failed as' : 'Applied as', failure });

  const ending = new Resource<Ending>(async (signal) => {
    if (result.status?.code || splitGrain(grain).kind !== actorKind) return turnEnding(result.status?.message);
    const seq = BigInt(result.seq!);
    const [record] = await range(grain, seq, seq, signal);
    const request = record?.payload?.outbound as { id: string } | undefined;
    if (!request) return turnEnding(record && outcomeOf(record).reason);

    sent = true;
    const isResult = (r: HistoryRecord) => r.type === 'granary.actor.v1.Result' && r.payload?.request === request.id;
    const answer = await awaitRecord(grain, seq, isResult, signal);
    const failure = answer.payload?.status ? String(answer.payload.reason) : undefined;
    return { text: failure ? 'The request failed again, in' : 'The request succeeded, in', seq: answer.seq, failure };
  });
  const { text, seq, failure }: Ending = $derived({ text: 'Retried as', seq: result.seq, ...ending.value });
</script>

<p class={['notice', ending.value && (failure ? 'bad' : 'good')]} role="status">
  {text}
  <GrainLink name={grain} {seq} text="event {seq} of {grain}" />{#if failure}: <Reason
      {grain}
      text={failure}
    />{:else}.{/if}
  {#if ending.error}
    Its outcome is unknown: {messageOf(ending.error)}
  {:else if sent && !ending.value}
    The request is being sent again, and has no result yet.
  {/if}
</p>
