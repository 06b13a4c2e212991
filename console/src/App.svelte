<script lang="ts">
  import Shell from './Shell.svelte';
  import SignIn from './SignIn.svelte';
  import { session } from './lib/session.svelte';
  import { theme } from './lib/theme.svelte';

  $effect.pre(() => {
    document.documentElement.dataset.theme = theme();
  });
</script>

{#if session.active}<Shell />{:else}<SignIn />{/if}
