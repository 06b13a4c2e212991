<!-- @component What a file changes in the newest version, and the button that applies it. -->
<script lang="ts">
  import Confirm from '../../components/Confirm.svelte';
  import Panel from '../../components/Panel.svelte';
  import { count } from '../../lib/format';
  import Authorship from './Authorship.svelte';
  import FileDiff from './FileDiff.svelte';
  import { type Change, type Checked, discarding, type File, type Result, type Revision } from './subject';

  interface Props {
    /** Unset for a new app. */
    newest?: Revision;
    file: File;
    checked?: Checked;
    /** The check is of this file and this version. */
    ready: boolean;
    verb: string;
    defaultMessage?: string;
    onapplied: (result: Result, file: File) => void;
  }
  const { newest, file, checked, ready, verb, defaultMessage = '', onapplied }: Props = $props();
  const enabled = $derived(ready && checked?.apply !== undefined);
  const tones: Record<string, string> = { add: 'good', change: 'warn', remove: 'bad' };

  // The dialog applies what the user has seen, even if another version arrives meanwhile.
  let asked = $state.raw<Checked & { replaced?: Revision; file: File }>();
  const ask = () => enabled && (asked = { ...checked!, file, replaced: newest });

  let message = $derived(defaultMessage);

  async function act() {
    const { apply, replaced, file } = asked!;
    const result = await apply!(replaced?.version ?? 0, message.trim());
    message = defaultMessage;
    onapplied(result, file);
  }

  const names = (changes: Change[]) => changes.map((c) => c.name).join(', ');
</script>

<Panel title={newest ? `Changes to version ${newest.version}` : 'Contents'}>
  {#snippet tools()}<button class="small primary" aria-disabled={!enabled} onclick={ask}>{verb}…</button>{/snippet}
  {#if checked?.changes?.length}
    <ul class="pad stack tight" aria-label="Summary">
      {#each checked.changes as { action, item, name, detail, backfill }, i (i)}
        <li class="wrap">
          <span class={['badge', tones[action]]}>{action}</span>
          {item} <strong>{name}</strong>
          {#if backfill}<span class="badge muted">backfill</span>{/if}
          <p class="mono muted">{detail}</p>
        </li>
      {/each}
    </ul>
  {:else if !newest}
    <p class="empty">A valid file is summarized here.</p>
  {/if}
  {#if newest}<div class={{ rule: checked?.changes?.length }}><FileDiff before={newest} after={file} /></div>{/if}
</Panel>

{#if asked}
  {const { replaced, changes = [], warnings = [], harms = [] } = $derived(asked)}
  {const [discarded, backfilled] = $derived([discarding(changes), changes.filter((c) => c.backfill)])}
  {const dropped = $derived(changes.filter((c) => c.action === 'remove' && c.item === 'field'))}
  <Confirm
    title="{verb} as version {(replaced?.version ?? 0) + 1}?"
    verb={discarded.length ? 'Discard and apply' : verb}
    {act}
    onclose={() => (asked = undefined)}
  >
    {#if newest && newest.version !== replaced?.version}
      <div class="notice warn" role="status">
        <p>Version {newest.version} is new since you opened this dialog. Choose Cancel to see its changes.</p>
        <Authorship {...newest} />
      </div>
    {/if}
    {#if discarded.length}
      <p class="notice bad">
        <strong>This discards the stored values of {names(discarded)}.</strong> A rollback can compute them again only from
        the events that are still stored.
      </p>
    {/if}
    {#if dropped.length}
      <p class="notice warn">
        New events no longer store {names(dropped)}, unless they have <code>store: all</code>.
      </p>
    {/if}
    {#each harms as harm, i (i)}<p class="notice bad">{harm}</p>{/each}
    {#each warnings as { message }, i (i)}<p class="notice warn">{message}</p>{/each}
    <p>
      {#if replaced}This replaces version {replaced.version}.{/if}
      {#if backfilled.length}
        It takes effect after the backfill of {count(backfilled.length, 'item')}: {names(backfilled)}.
      {:else}
        It takes effect at once, on every node.
      {/if}
    </p>
    {#if replaced}<Authorship {...replaced} />{/if}
    {#if asked.storesMessage}
      <label>Message <input class="grow" maxlength="256" placeholder="Why it changes" bind:value={message} /></label>
    {/if}
  </Confirm>
{/if}
