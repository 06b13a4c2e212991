<!-- @component A grain's name, as a link if its kind is public and the user may read it. -->
<script lang="ts">
  import { showKey } from '../lib/keys';
  import { getKinds, splitGrain } from '../lib/kinds';
  import { mayReadGrains } from '../lib/roles';
  import { link } from '../lib/router';

  interface Props {
    name: string;
    seq?: string;
    text?: string;
    href?: string;
  }
  const { name, seq, text = showKey(name), href = link('grain', { name, seq }) }: Props = $props();
  const kinds = getKinds();
  const { kind, key } = $derived(splitGrain(name));
  const opens = $derived(kinds.value?.some((known) => known.name === kind) && mayReadGrains(kind, key));
</script>

{#if opens}<a {href} title={name}>{text}</a>{:else}<bdi title={name}>{text}</bdi>{/if}
