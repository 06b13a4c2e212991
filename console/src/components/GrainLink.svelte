<script lang="ts">
  import { link } from '../lib/router';

  const { name, seq, text = name }: { name: string; seq?: string; text?: string } = $props();
</script>

<a href={link('grain', { name, seq })} title={name}>{text}</a>
