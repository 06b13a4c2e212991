<script lang="ts">
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { type App, callApps } from '../../lib/apps';
  import { percent } from '../../lib/format';
  import { Resource } from '../../lib/resource.svelte';
  import { may, mayOnSomeApp, mayReadGrains } from '../../lib/roles';
  import { go, link } from '../../lib/router';

  const list = new Resource((signal) => callApps<{ apps?: App[] }>('ListApps', {}, signal), { every: 5 });
  const names = (all: { name: string }[] = []) => all.map(({ name }) => name).join(', ') || '–';
  const empty = $derived.by(() => {
    const next = mayOnSomeApp('admin')
      ? 'Choose New app to start from a template, or run granary app apply FILE.'
      : 'Ask an admin to create one, or for a role such as read:app/NAME.';
    return `${may('read') ? 'There are no apps yet.' : 'There is no app for which you have a role.'} ${next}`;
  });
</script>

<h1>Rules and apps</h1>
<Panel title="Apps">
  {#snippet tools()}
    {#if mayOnSomeApp('admin')}<button class="small primary" onclick={() => go('new-app')}>New app</button>{/if}
  {/snippet}
  <Load from={list}>
    {#snippet children({ apps = [] })}
      <Table stacked rows={apps} key={(app) => app.name} {empty}>
        {#snippet head()}<th>App</th><th>Version</th><th>Decides on</th><th>Ranks</th><th>Entities</th><th>
            Actors
          </th><th>Applied</th>{/snippet}
        {#snippet row({ name, active, pending, backfill })}
          <tr class="pick">
            <td class="clip"><a href={link('app', { name })}>{name}</a></td>
            <td data-label="Version">
              {#if active}{active.number}{:else}<span class="badge muted">deleting</span>{/if}
              {#if pending}<span class="badge warn">
                  backfill of {pending.number}: {percent(backfill?.fraction)}
                </span>{/if}
            </td>
            <td class="clip" data-label="Decides on">{names(active?.spec?.decide)}</td>
            <td class="clip" data-label="Ranks">{names(active?.spec?.rank)}</td>
            <td class="clip" data-label="Entities">{names(active?.spec?.entities)}</td>
            <td class="clip" data-label="Actors">{names(active?.spec?.actors)}</td>
            <td class="muted"><Time at={active?.applyTime} /></td>
          </tr>
        {/snippet}
      </Table>
    {/snippet}
  </Load>
</Panel>
{#if mayReadGrains('granary.policy')}
  <Panel title="Built in">
    <p class="pad">The <a href="policy">fraud policy</a> has the thresholds, lists and rules of the kind account.</p>
  </Panel>
{/if}
