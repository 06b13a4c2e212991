<script lang="ts">
  const { outcome }: { outcome: string } = $props();
</script>

<span class={['badge', /^(decline|block|deny|reject)/.test(outcome) ? 'bad' : 'warn']}>{outcome}</span>
