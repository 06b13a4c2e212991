<!-- @component The addresses of an app, with an example of each request. -->
<script lang="ts">
  import Copy from '../../components/Copy.svelte';
  import Panel from '../../components/Panel.svelte';
  import type { Spec } from '../../lib/apps';
  import { may } from '../../lib/roles';
  import { session } from '../../lib/session.svelte';
  import { examplesOf } from './example';

  const { app, spec }: { app: string; spec: Spec } = $props();
  const now = new Date().toISOString().replace(/\.\d+/, '');
  const examples = $derived(examplesOf(spec, now));
  let chosen = $state<string>();
  const example = $derived(examples.find(({ title }) => title === chosen) ?? examples.at(0));
  const address = (path: string) => new URL(`../apps/${app}/${path}`, location.href).href;
  const quote = (text: string) => `'${text.replaceAll("'", `'\\''`)}'`;
  const command = $derived(
    [
      `curl -sS ${quote(address(example?.path ?? ''))}`,
      ...(session.principal ? ['-H "Authorization: Bearer $GRANARY_TOKEN"'] : []),
      `-d ${quote(JSON.stringify(example?.body ?? {}))}`,
    ].join(' \\\n  '),
  );
</script>

{#if example && may('publish', `app/${app}`)}
  {const isCall = $derived(example.path.startsWith('actors/'))}
  <Panel title={spec.events ? 'Send an event' : 'Call an actor'}>
    {#snippet tools()}
      <select aria-label="Example" bind:value={() => example.title, (title) => (chosen = title)}>
        {#each examples as { title } (title)}<option>{title}</option>{/each}
      </select>
      <Copy small text={() => command} />
    {/snippet}
    <div class="pad stack tight wrap">
      <p>
        Post JSON to <code>{address(example.path)}</code>.
        {isCall ? 'Replace the key and the arguments with yours.' : 'The app stores the example like any other event.'}
      </p>
      <pre class="notice">{command}</pre>
      {#if session.principal}
        <p class="muted">
          Set <code>GRANARY_TOKEN</code> to a key from
          <code>granary auth key create NAME --role publish:app/{app}</code>, and <code>CURL_CA_BUNDLE</code> to the
          cluster’s <code>ca.crt</code>.
        </p>
      {/if}
      {#each spec.sources ?? [] as { name } (name)}
        <p>The source {name} takes webhooks at <code>{address(`sources/${name}`)}</code>.</p>
      {/each}
    </div>
  </Panel>
{/if}
