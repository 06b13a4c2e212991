<!-- @component One scripted actor: its state, a form to call it, and its past calls. -->
<script lang="ts">
  import Choice from '../../components/Choice.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { getApp } from '../../lib/apps';
  import { showKey } from '../../lib/keys';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { link, param } from '../../lib/router';
  import CallForm from './CallForm.svelte';
  import Calls from './Calls.svelte';
  import State from './State.svelte';

  const name = { app: param('app'), actor: param('actor'), key: param('key') }; // the shell creates the view again
  const scope = `app/${name.app}`;
  const app = new Resource((signal) => getApp(name.app, signal), { every: 5 });
  /** The number of calls made here. Each reloads the state and the history. */
  let called = $state(0);
  let statePanel = $state<State>();
</script>

<h1>
  <a href={link('app', { name: name.app })}>{name.app}</a><span class="muted">/</span><a
    href={link('app', { name: name.app, tab: 'actors', actor: name.actor })}
  >
    {name.actor}
  </a><span class="muted">/</span><bdi>{showKey(name.key)}</bdi>
</h1>
<Load from={app}>
  {#snippet children({ active })}
    {const declared = $derived(active?.spec?.actors?.find((a) => a.name === name.actor))}
    {const methods = $derived(declared?.methods ?? [])}
    {const method = $derived(methods.find((m) => m.name === param('method')) ?? methods.at(0))}
    {const readable = $derived(active?.source !== undefined)}
    <div class="split">
      {#if readable}
        <State {name} {called} bind:this={statePanel} />
      {:else}
        <p class="notice muted">The state and the past calls need the role read:{scope}.</p>
      {/if}
      <Panel title="Call a method">
        {#if !may('publish', scope)}
          <p class="empty">Calling a method needs the role publish:{scope}.</p>
        {:else if method}
          <div class="pad stack">
            <Choice label="Method" name="method" value={method.name} options={methods.map((m) => m.name)} />
            {#key method.name}<CallForm {name} {method} oncalled={() => called++} />{/key}
          </div>
        {:else}
          <p class="empty">{declared ? 'The script has no public method.' : 'The app does not declare this actor.'}</p>
        {/if}
      </Panel>
    </div>
    {#if readable}<Calls {name} {called} onpick={() => statePanel?.reveal()} />{/if}
  {/snippet}
</Load>
