<!-- @component Lists versions, shows what each changed, and applies an earlier one again. -->
<script lang="ts">
  import { untrack } from 'svelte';
  import Listing from '../../components/Listing.svelte';
  import Load from '../../components/Load.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import Person from '../../components/Person.svelte';
  import Table from '../../components/Table.svelte';
  import Time from '../../components/Time.svelte';
  import { Resource } from '../../lib/resource.svelte';
  import { amend, param } from '../../lib/router';
  import FileDiff from './FileDiff.svelte';
  import { replacedModels } from './model-files';
  import Proposal from './Proposal.svelte';
  import type { Applied, Check, Revision } from './subject';

  interface Props {
    versions: Applied[];
    newest: Revision;
    /** Unset if the user may not roll back. */
    check?: Check;
    onapplied: () => void;
  }
  const { versions, newest, check, onapplied }: Props = $props();
  const replaces = $derived(newest.version);
  const selected = $derived(
    param('version') ? versions.find((v) => String(v.version) === param('version')) : versions.at(0),
  );
  const chosen = $derived(selected?.version);
  const hasAuthors = $derived(versions.some((v) => v.author));
  const canRollBack = $derived(check !== undefined && chosen !== replaces);

  // The list is polled, but the file of a version never changes.
  const find = (version?: number) => untrack(() => versions.find((v) => v.version === version));
  const file = new Resource(async (signal) => find(chosen)?.load(signal));
  const previous = $derived(versions.find((v) => v.version + 1 === chosen)?.version);
  const previousFile = new Resource(async (signal) => find(previous)?.load(signal));
  const checked = new Resource(async (signal) => {
    void replaces;
    return canRollBack && file.value ? untrack(() => check)?.(file.value, signal) : undefined;
  });
</script>

<div class="split" style:--columns="2fr 3fr">
  <Panel title="Versions">
    <div style:--table-height="70vh">
      <Table rows={versions} key={(v) => v.version} empty="The history has expired.">
        {#snippet head()}<th>Version</th><th>Applied</th>{#if hasAuthors}<th>By</th>{/if}{/snippet}
        {#snippet row({ version, time, author, authorName, message, status })}
          <tr class={['pick', { selected: version === chosen }]}>
            <td class="wrap">
              <a href={amend({ version: String(version) })} aria-current={version === chosen}>Version {version}</a>
              {#if status}<span class={['badge', status === 'active' ? 'good' : 'muted']}>{status}</span>{/if}
              {#if message}<div class="muted">{message}</div>{/if}
            </td>
            <td class="muted"><Time at={time} /></td>
            {#if hasAuthors}<td class="wrap"><Person principal={author ?? '–'} name={authorName} /></td>{/if}
          </tr>
        {/snippet}
      </Table>
    </div>
  </Panel>
  <div class="stack">
    {#if !selected}
      <p class="notice muted">This version is not in the history.</p>
    {:else}
      {const { time, author, authorName, message, version } = $derived(selected)}
      <Load from={file}>
        {#snippet children(loaded)}
          <Panel title="What version {version} changed">
            {#if time}
              <div class="pad stack tight wrap">
                {#if message}<p><strong>{message}</strong></p>{/if}
                <p class="muted">
                  Applied <Time at={time} />
                  {#if author}by <Person principal={author} name={authorName} />{/if}
                </p>
              </div>
            {/if}
            <div class={{ rule: time }}>
              {#if previous === undefined}
                <p class="empty">{version > 1 ? 'The version before it has expired.' : 'It is the first version.'}</p>
              {:else}
                <Load from={previousFile}>
                  {#snippet children(before)}
                    {#each replacedModels(before.files, loaded.files) as path (path)}
                      <p class="pad wrap">The model file <code>{path}</code> was replaced.</p>
                    {/each}
                    <FileDiff {before} after={loaded} />
                  {/snippet}
                </Load>
              {/if}
            </div>
          </Panel>
          {#if canRollBack}
            <Problem error={checked.error ?? checked.value?.errors.at(0)?.message} retry={checked.reload} />
            <Proposal
              {newest}
              file={loaded}
              checked={checked.value}
              ready
              verb="Roll back"
              defaultMessage="Roll back to version {version}"
              {onapplied}
            />
          {/if}
          <Panel title="File of version {chosen}"><Listing text={loaded.source} /></Panel>
          {#each Object.entries(loaded.scripts ?? {}) as [path, script] (path)}
            <Panel title="Script {path} of version {chosen}"><Listing text={script} /></Panel>
          {/each}
        {/snippet}
      </Load>
    {/if}
  </div>
</div>
