<!-- @component Edits the file and scripts of an app, or the fraud policy, and checks them as the user types. -->
<script lang="ts">
  import { type Snippet, untrack } from 'svelte';
  import Confirm from '../../components/Confirm.svelte';
  import Copy from '../../components/Copy.svelte';
  import Listing from '../../components/Listing.svelte';
  import Panel from '../../components/Panel.svelte';
  import Problem from '../../components/Problem.svelte';
  import { pause, Resource } from '../../lib/resource.svelte';
  import { may } from '../../lib/roles';
  import Authorship from './Authorship.svelte';
  import Code from './Code.svelte';
  import { Draft } from './draft.svelte';
  import FileDiff from './FileDiff.svelte';
  import Outdated from './Outdated.svelte';
  import Proposal from './Proposal.svelte';
  import { errorsIn, isUnsentScript, scriptPaths } from './scripts';
  import { type Check, type Checked, type File, type Note, type Result, type Revision, withLF } from './subject';

  interface Props {
    /** Identifies the draft. That of an app is "app/NAME", as in its roles. */
    name: string;
    /** Unset for a new app, which starts from the template. */
    newest?: Revision;
    template?: File;
    check: Check;
    onapplied: (result: Result) => void;
    /** Shown below, with the text and its latest check. */
    children?: Snippet<[string, Checked | undefined]>;
  }
  const { name, newest, template = { source: '' }, check, onapplied, children }: Props = $props();

  const draft = $derived(new Draft(name));
  const version = $derived(newest?.version);
  const live = $derived(newest ?? template);
  const liveText = (path: string) => (path ? withLF(live.scripts?.[path] ?? '') : live.source);
  const text = $derived(draft.edits.get('')?.text ?? live.source);
  const scriptText = (path: string) => draft.edits.get(path)?.text ?? live.scripts?.[path];
  const paths = $derived(scriptPaths({ source: text, scripts: live.scripts }, scriptText));
  const unused = $derived([...draft.edits].filter(([path]) => path && !paths.includes(path)));

  // The app is polled, so what must not change with each poll passes through a string.
  // A new script is left out until it has a text, so a renamed path cannot empty an actor's script unnoticed.
  const fileText = $derived.by(() => {
    const texts = paths.map((path) => [path, scriptText(path)]);
    return JSON.stringify({ source: text, scripts: texts.length ? Object.fromEntries(texts) : undefined });
  });
  const file: File = $derived(JSON.parse(fileText));

  const used = $derived([...draft.edits].filter(([path]) => !path || paths.includes(path)));
  const outdated = $derived(used.filter(([path, { base }]) => newest && base !== liveText(path)));
  $effect.pre(() => {
    for (const [path, { text }] of used) if (text === liveText(path)) draft.remove(path);
  });
  function edit(path: string, text: string) {
    const base = newest && draft.edits.get(path)?.base;
    draft.set(path, { text, base: base ?? liveText(path) });
  }
  /** The newest version that the user has opened, merged or applied. */
  let known = $state(untrack(() => version ?? 0));

  const scope = $derived(name === 'policy' ? 'granary.policy' : name);
  const denied = $derived(newest && !may('admin', scope));
  const checked = new Resource(
    async (signal) => {
      if (denied && name !== 'policy') return undefined; // checking an app is a dry run of applying it
      const input = { file, version };
      await pause(400);
      signal.throwIfAborted();
      return { ...(await untrack(() => check)(input.file, signal)), ...input };
    },
    { keep: true },
  );
  const current = $derived(checked.value?.file === file && checked.value.version === version);
  // The node refuses a file that names a script without a text. The editor asks for that text instead.
  const empty = $derived(paths.filter((path) => scriptText(path) === undefined));
  const asksForScript = (error: Note) => empty.length > 0 && isUnsentScript(error);
  const errors = $derived(checked.value?.errors.filter((error) => !asksForScript(error)) ?? []);
  const incomplete = $derived(checked.value?.errors.some(asksForScript));
  let discarding = $state(false);

  // The dialog can be closed while it applies, so the text may have changed again.
  function applied(result: Result, sent: File) {
    if (JSON.stringify(sent) === fileText) draft.discard();
    known = Number(result.version);
    onapplied(result);
  }
</script>

<svelte:window onstorage={() => draft.load()} />

{#if newest}
  {#each outdated as [path, edit] (path)}
    {const live = $derived(liveText(path))}
    <Outdated
      {newest}
      {path}
      {edit}
      {live}
      onresolved={(text) => {
        known = newest.version;
        draft.set(path, { text, base: live });
      }}
    />
  {:else}
    {#if newest.version > known}
      <div class="notice" role="status">
        <p>The editor now has the changes of version {version}, which is new since you opened it.</p>
        <Authorship {...newest} />
      </div>
    {/if}
  {/each}
{/if}
{#if draft.unstored.size}
  <p class="notice warn" role="alert">The browser cannot store this draft. Copy it before you leave the page.</p>
{/if}
{#if denied}
  <p class="notice muted">
    You can edit this file, but applying it needs the role admin:{scope}.
  </p>
{:else}
  <Problem error={checked.error} retry={checked.reload} />
{/if}
<div class="split" style:--columns="3fr 2fr">
  <div class="stack">
    <Panel title="File">
      {#snippet tools()}
        {#if current && errors.length}
          <span class="badge bad">invalid</span>
        {:else if current}
          <span class={['badge', incomplete ? 'warn' : 'good']}>{incomplete ? 'incomplete' : 'valid'}</span>
        {:else}
          <span class="badge muted">{denied || checked.error ? 'not checked' : 'checking'}</span>
        {/if}
        {#if draft.edits.size}
          <span class="badge warn">draft</span>
          <button class="small" onclick={() => (discarding = true)}>Discard draft…</button>
        {/if}
        <Copy small label="Copy" text={() => text} />
      {/snippet}
      <Code
        label="File in YAML"
        {text}
        {errors}
        warnings={checked.value?.warnings ?? []}
        onedit={(text) => edit('', text)}
      />
      {#if incomplete}<p class="pad rule warn" role="status">Enter the text of {empty.join(' and ')} below.</p>{/if}
    </Panel>
    {#each paths as path (path)}
      {const text = $derived(withLF(scriptText(path) ?? ''))}
      <Panel title="Script {path}">
        {#snippet tools()}<Copy small label="Copy" text={() => text} />{/snippet}
        <Code
          label="{path} in Starlark"
          {text}
          errors={errorsIn(path, errors)}
          warnings={[]}
          onedit={(text) => edit(path, text)}
        />
      </Panel>
    {/each}
    {#each unused as [path, { text }] (path)}
      <Panel title="Unused script {path}">
        {#snippet tools()}<Copy small label="Copy" text={() => text} />{/snippet}
        <p class="pad warn">The file no longer names this script, so your edit of it is discarded when you apply.</p>
        <div class="rule"><Listing {text} /></div>
      </Panel>
    {/each}
  </div>
  {#if denied}<Panel title="Changes to version {version}"><FileDiff before={live} after={file} /></Panel>{:else}
    <Proposal
      {newest}
      {file}
      checked={checked.value}
      ready={current && !outdated.length && (used.length > 0 || !newest)}
      verb={newest ? 'Apply' : 'Create'}
      onapplied={applied}
    />{/if}
</div>
{@render children?.(text, checked.value)}

{#if discarding}
  <Confirm
    title="Discard your draft?"
    verb="Discard"
    act={async () => draft.discard()}
    onclose={() => (discarding = false)}
  >
    <p>Your changes have not been applied, and cannot be restored.</p>
  </Confirm>
{/if}
