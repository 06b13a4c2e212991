<!-- @component An actor's timers, the calls, events and HTTP requests whose results it awaits, and its waiting callers. -->
<script lang="ts">
  import Json from '../../components/Json.svelte';
  import Panel from '../../components/Panel.svelte';
  import ScriptText from '../../components/ScriptText.svelte';
  import Time from '../../components/Time.svelte';
  import { actorLink, type ActorRequest, type ActorState, splitActor } from '../../lib/actors';
  import { count, integer } from '../../lib/format';
  import { showKey } from '../../lib/keys';

  const { app, actor, past }: { app: string; actor: ActorState; past: boolean } = $props();
  const { timers = [], requests = [], waiters, failedSteps = [] } = $derived(actor);

  /** An actor can have thousands of each. */
  let shown = $state(20);
</script>

{#snippet destination({ to = '', method, event, endpoint, id }: ActorRequest)}
  {#if endpoint}
    Request <strong><bdi>{id}</bdi></strong> to the endpoint <strong>{endpoint}</strong>
  {:else if event}
    Event <strong>{event}</strong>
  {:else}
    Call <strong><bdi>{method}</bdi></strong> of
    <a href={actorLink(splitActor(`${app}/${to}`))}><bdi>{showKey(to)}</bdi></a>
  {/if}
{/snippet}

{#snippet more(total: number)}
  {#if total > shown}
    <li><button class="small" onclick={() => (shown += 500)}>Show more of {integer(total)}</button></li>
  {/if}
{/snippet}

<Panel title={past ? 'Waited for' : 'Waits for'}>
  <div class="pad stack">
    {#if requests.length}
      <ul class="stack" aria-label="Awaited results">
        {#each requests.slice(0, shown) as request, i (i)}
          <li class="wrap prose">
            <p>
              {@render destination(request)}
              {#if request.then}<span class="muted">then</span> <code>{request.then}</code>{/if}
            </p>
            <p class="muted">
              Since <Time at={request.time} />{#if request.deadline}, until <Time at={request.deadline} />{/if}
            </p>
            {#if request.failure}
              <p><span class="badge warn">retrying</span> <bdi class="mono">{request.failure}</bdi></p>
            {/if}
          </li>
        {/each}
        {@render more(requests.length)}
      </ul>
    {/if}
    {#if timers.length}
      <ul class="stack tight" aria-label="Timers">
        {#each timers.slice(0, shown) as timer (timer.name)}
          <li class="wrap">
            Timer <strong><bdi>{timer.name}</bdi></strong> at <Time at={timer.due} />
            {#if timer.every}<span class="muted">every</span> <code>{timer.every}</code>{/if}
            <Json verbatim name={timer.method} value={timer.json} />
          </li>
        {/each}
        {@render more(timers.length)}
      </ul>
    {/if}
    {#if !requests.length && !timers.length}<p class="muted">No timer, call, event or request.</p>{/if}
  </div>
  {#if waiters}<p class="pad rule">It owes a deferred result to {count(waiters, 'caller')}.</p>{/if}
  {#each failedSteps as failure, i (i)}
    <p class="pad wrap">
      <span class="badge bad">failed step</span> <span class="mono"><ScriptText {app} text={failure} /></span>
    </p>
  {/each}
</Panel>
