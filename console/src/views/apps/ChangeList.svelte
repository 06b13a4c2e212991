<!-- @component The dialog that blocks, allows or unlists a key. -->
<script lang="ts">
  import Confirm from '../../components/Confirm.svelte';
  import { decidedNames, rankingsOf, type Spec } from '../../lib/apps';
  import Duration from './Duration.svelte';
  import { changeList, Conflict, describePlace, type ListChange } from './lists';

  interface Props {
    app: string;
    /** Without it, the key is one of a decided event. */
    spec?: Spec;
    change: ListChange;
    onclose: () => void;
  }
  const { app, spec, change, onclose }: Props = $props();
  const { action, name, key } = $derived(change);
  const effects = {
    Block: 'Its events get the blocked outcome, whatever the rules say.',
    Allow: 'Its events skip the rules, unless another of their keys is blocked.',
    Unlist: 'The rules decide on its events again.',
  };
  let hours = $state(0);
  const effectsOnItems = {
    Block: 'No list shows it, whatever a feed says about it.',
    Allow: 'Lists show it as usual.',
    Unlist: 'Lists can show it again.',
  };
  let longer = $state(false);
  let shorten = $state(false);
  let seen = $derived(change.seen);
  const liftsBlock = $derived(action === 'Allow' && seen?.blocked);

  async function act() {
    const { kept } = await changeList(app, { ...change, seen }, hours, shorten || liftsBlock).catch((error) => {
      if (error instanceof Conflict) [seen, longer, shorten] = [error.present, false, false];
      throw error;
    });
    longer = Boolean(kept);
    if (longer) throw new Error('The key is already blocked for longer, and keeps that block.');
  }
</script>

<Confirm title="{action} {name} {key}?" verb={action} {act} {onclose}>
  {#if seen}
    <p class={{ warn: action !== 'Unlist' }}>
      It is {describePlace(seen)}.
      {#if liftsBlock}Allow lifts that block for good.{/if}
      {#if action === 'Block' && !seen.blocked}A block takes it off the allow list for good.{/if}
    </p>
  {/if}
  {#if !spec || decidedNames(spec).includes(name) || !rankingsOf(spec, name).length}<p>{effects[action]}</p>{/if}
  {#if spec && rankingsOf(spec, name).length}<p>{effectsOnItems[action]}</p>{/if}
  {#if action !== 'Unlist'}
    <Duration bind:hours />
  {/if}
  {#if longer}
    <label class="wrap"><input type="checkbox" bind:checked={shorten} /> Shorten the block</label>
  {/if}
</Confirm>
