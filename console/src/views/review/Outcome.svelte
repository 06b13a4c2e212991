<script lang="ts">
  const { outcome }: { outcome: string } = $props();
  const tone = $derived(
    /^(decline|block|deny|reject)/.test(outcome) ? 'bad' : /^(approve|allow|accept)/.test(outcome) ? 'good' : 'warn',
  );
</script>

<span class={['badge', tone]}>{outcome}</span>
