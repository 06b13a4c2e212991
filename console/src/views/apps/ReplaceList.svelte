<!-- @component The dialog that replaces a named list with the rows of a file. -->
<script lang="ts">
  import Confirm from '../../components/Confirm.svelte';
  import type { ListSpec, Spec } from '../../lib/apps';
  import { count, shorten } from '../../lib/format';
  import { countKeys, readListFile } from './list-file';
  import { finishUpload, type ListState, upload } from './list-rows';
  import { Conflict } from './lists';
  import PinCheck from './PinCheck.svelte';

  interface Props {
    app: string;
    spec: Spec;
    declared: ListSpec;
    /** The list as the page showed it. */
    opened: ListState;
    ondone: (report: string) => void;
    onclose: () => void;
  }
  const { app, spec, declared, opened, ondone, onclose }: Props = $props();
  const { name, columns } = $derived(declared);
  let seen = $derived(opened);
  let chosen = $state.raw<ReturnType<typeof read>>();
  /** A shorter list may shrink freely, as in `granary app list`. */
  const guardedRows = 10;
  let halves = $state(false);
  let shrink = $state(false);
  /** The number of rows that a running upload has sent. */
  let sent = $state<number>();
  let uploaded: { token?: string; rows: number };
  let pins = $state<PinCheck>();

  async function read(file: File) {
    const rows = await readListFile(file, declared);
    return { rows, keys: countKeys(rows, declared) };
  }

  function choose(file?: File) {
    chosen = file && read(file);
    halves = shrink = false;
  }

  const repeats = (rows: number) => (rows ? ` The file has ${count(rows, 'repeat')}; the last row of a key wins.` : '');

  async function prepare(signal: AbortSignal) {
    if (!chosen) throw new Error('Choose a file.');
    const { rows, keys } = await chosen.catch(() =>
      Promise.reject(new Error('Correct the file, and choose it again.')),
    );
    const { size = 0 } = seen;
    halves = size >= guardedRows && 2 * keys < size;
    if (halves && !shrink) {
      throw new Error(`The list has ${count(size, 'row')}, but the file has only ${count(keys, 'key')}.`);
    }
    await pins?.check(rows, signal);
    const token = await upload(app, name, rows, (rows) => (sent = rows), signal).finally(() => (sent = undefined));
    uploaded = { token, rows: rows.length };
  }

  async function act() {
    const size = await finishUpload(app, name, seen, uploaded.token).catch((error) => {
      if (error instanceof Conflict) [seen, shrink] = [error.present, false];
      throw error;
    });
    ondone(`Stored ${count(size, 'row')}.${repeats(uploaded.rows - size)}`);
  }
</script>

<Confirm title="Replace all rows of {name}?" verb="Replace" {prepare} {act} {onclose}>
  <p>
    {#if columns}
      Choose a CSV file with the header <code>key,{columns.map((c) => c.name).join(',')}</code>.
    {:else}
      Choose a file with one key on each line, and no header.
    {/if}
    For other formats, run <code>granary app list {app} {name} --from FILE</code>.
  </p>
  <input type="file" aria-label="File" onchange={(event) => choose(event.currentTarget.files?.[0])} />
  {#await chosen then file}
    {#if file}
      {const { rows, keys } = $derived(file)}
      <p role="status">
        {count(keys, 'row')}, starting with <bdi>{shorten(rows[0].key, 80)}</bdi>.{repeats(rows.length - keys)}
      </p>
      <PinCheck {app} {spec} list={name} bind:this={pins} />
      {#if sent !== undefined}
        <label>Uploading <progress class="grow" value={sent} max={rows.length}></progress></label>
      {/if}
    {/if}
  {:catch error}
    <p class="warn" role="status">{error.message}</p>
  {/await}
  {#if halves}
    <label class="wrap"><input type="checkbox" bind:checked={shrink} /> Remove more than half of the rows</label>
  {/if}
</Confirm>
