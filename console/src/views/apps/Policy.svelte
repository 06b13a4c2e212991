<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import { Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import { link, param } from '../../lib/router';
  import Editor from './Editor.svelte';
  import PolicyHits from './PolicyHits.svelte';
  import { checkPolicy, policyFile, policyVersions } from './subject';
  import Versions from './Versions.svelte';

  const tab = $derived(param('tab'));
  const tabs = { '': 'Overview', edit: 'Edit', versions: 'Versions' };
  const policy = new Resource((signal) => policyFile(signal), { every: 5 });
  const seq = $derived(policy.value?.seq);
  const version = $derived(policy.value?.version ?? 0);
  const history = new Resource(
    async (signal) => (seq && tab === 'versions' ? policyVersions({ seq, version }, signal) : undefined),
    { keep: true },
  );
</script>

<div class="row">
  <h1><a href="apps">Apps</a><span class="muted">/</span>Fraud policy</h1>
  <span role="status">
    {#if policy.value}<span class="badge good">version {version} is active</span>{/if}
  </span>
</div>
<nav class="tabs" aria-label="Fraud policy">
  {#each Object.entries(tabs) as [to, title] (to)}
    <a href={link('policy', { tab: to })} aria-current={to === tab}>{title}</a>
  {/each}
</nav>
<Load from={policy}>
  {#snippet children(newest)}
    {#if tab === 'edit'}
      <Editor name="policy" {newest} check={checkPolicy} onapplied={policy.reload} />
      <Panel title="Backtest">
        <p class="pad muted">
          Copy the file into policy.yaml, and run <code>granary replay --policy policy.yaml</code>. For the features
          that rules can use, see <code>granary fraud policy apply --help</code>.
        </p>
      </Panel>
    {:else if tab === 'versions'}
      <Load from={history}>
        {#snippet children(versions)}<Versions
            {versions}
            {newest}
            check={may('admin', 'granary.policy') ? checkPolicy : undefined}
            onapplied={policy.reload}
          />{/snippet}
      </Load>
    {:else if may('read', 'stream/fraud.decisions') && may('read', 'stream/fraud.alerts')}
      <PolicyHits />
    {:else}
      <p class="notice muted">
        The hit rates need the roles <code>read:stream/fraud.decisions</code> and <code>read:stream/fraud.alerts</code>.
      </p>
    {/if}
  {/snippet}
</Load>
