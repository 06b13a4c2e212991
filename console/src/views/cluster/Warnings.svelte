<!-- @component The conditions that need an operator, each with its remedy. -->
<script lang="ts">
  import Panel from '../../components/Panel.svelte';
  import Table from '../../components/Table.svelte';
  import { words } from '../../lib/format';
  import type { Warning } from '../../lib/messages';
  import { may } from '../../lib/roles';
  import { link } from '../../lib/router';

  const { warnings }: { warnings: Warning[] } = $props();

  /** Mirrors appConditions in gateway/api/admin. Their subject starts with the app. */
  const ofAnApp = /^(actor_|app_(?!failing)|decisions_degraded|key_overloaded|lists_short|timers_)/;

  function destination({ condition, subject = '' }: Warning) {
    const [app] = subject.split('/');
    if (!app || !ofAnApp.test(condition) || !may('read', `app/${app}`)) return undefined;
    return condition === 'actor_dead_letters' ? link('dead-letters', { app }) : link('app', { name: app });
  }
</script>

<Panel title="Needs attention">
  <Table stacked rows={warnings}>
    {#snippet head()}<th>Condition</th><th>Concerns</th><th>Problem</th><th>Remedy</th>{/snippet}
    {#snippet row(warning)}
      {const { condition, subject = '–', message, remedy } = $derived(warning)}
      {const href = $derived(destination(warning))}
      <tr>
        <td><span class={['badge', condition === 'quorum_lost' ? 'bad' : 'warn']}>{words(condition, '')}</span></td>
        <td class="wrap">
          {#if href}<a {href}>{subject}</a>{:else}<bdi>{subject}</bdi>{/if}
        </td>
        <td class="wrap"><bdi>{message}</bdi></td>
        <td class="wrap" data-label="Remedy"><bdi>{remedy}</bdi></td>
      </tr>
    {/snippet}
  </Table>
</Panel>

<style>
  td {
    vertical-align: top;
  }
</style>
