<!-- @component The dialog that replaces a named list with the rows of a file. -->
<script lang="ts">
  import Confirm from '../../components/Confirm.svelte';
  import type { ListSpec } from '../../lib/apps';
  import { count, shorten } from '../../lib/format';
  import { readListFile } from './list-file';
  import { replaceList } from './lists';

  const { app, declared, onclose }: { app: string; declared: ListSpec; onclose: () => void } = $props();
  const { name, columns } = $derived(declared);
  let file = $state.raw<File>();
  const rows = $derived(file && readListFile(file, declared));

  async function act() {
    if (!rows) throw new Error('Choose a file.');
    await replaceList(app, name, await rows);
  }
</script>

<Confirm title="Replace all rows of {name}?" verb="Replace" {act} {onclose}>
  <p>
    {#if columns}
      Choose a CSV file with the header <code>key,{columns.map((c) => c.name).join(',')}</code>.
    {:else}
      Choose a file with one key on each line, and no header.
    {/if}
    For other formats, run <code>granary app list {app} {name} --from FILE</code>.
  </p>
  <input type="file" aria-label="File" onchange={(event) => (file = event.currentTarget.files?.[0])} />
  {#await rows then read}
    {#if read}<p role="status">{count(read.length, 'row')}, starting with <bdi>{shorten(read[0].key, 80)}</bdi></p>{/if}
  {:catch error}
    <p class="warn" role="status">{error.message}</p>
  {/await}
</Confirm>
