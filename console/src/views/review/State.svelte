<script lang="ts">
  import { words } from '../../lib/format';

  const { state }: { state: string } = $props();
  const word = $derived(words(state, 'STATE_'));
</script>

<span class={['badge', { bad: word === 'fraud', good: word === 'genuine' }]}>{word}</span>
