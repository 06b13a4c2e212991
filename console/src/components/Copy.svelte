<script lang="ts">
  const {
    text,
    label = 'Copy as curl',
    small = false,
  }: { text: () => string; label?: string; small?: boolean } = $props();
  let outcome = $state('');

  // navigator.clipboard is missing on plain HTTP, except at loopback addresses.
  function copyWithCommand(value: string) {
    const fill = (event: ClipboardEvent) => {
      event.clipboardData?.setData('text/plain', value);
      event.preventDefault();
    };
    document.addEventListener('copy', fill);
    const copied = document.execCommand('copy');
    document.removeEventListener('copy', fill);
    if (!copied) throw new Error('the browser refused');
  }

  async function copy() {
    try {
      await (navigator.clipboard ? navigator.clipboard.writeText(text()) : copyWithCommand(text()));
      outcome = 'Copied';
    } catch {
      outcome = 'Not copied';
    }
    setTimeout(() => (outcome = ''), 1500);
  }
</script>

<button type="button" class={{ small }} aria-label={label} onclick={copy}>{outcome || label}</button>
<span class="hidden" role="status">{outcome}</span>
