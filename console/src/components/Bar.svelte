<!-- @component Draws a number that is also written next to it. A signed bar grows from the middle. -->
<script lang="ts">
  const { share, signed = false, tone = 'series-0' }: { share: number; signed?: boolean; tone?: string } = $props();
  const width = $derived(Math.min(1, Math.abs(share) || 0) * (signed ? 50 : 100));
</script>

<div class={{ signed }} aria-hidden="true">
  <span
    style:width="{width}%"
    style:margin-left="{signed ? 50 - (share < 0 ? width : 0) : 0}%"
    style:background="var(--{tone})"
  ></span>
</div>

<style>
  div {
    width: 100%;
    min-width: min(80px, 6vw);
    padding: 4px 0;
  }
  .signed {
    background: linear-gradient(var(--edge) 0 0) center / 1px 100% no-repeat;
  }
  span {
    display: block;
    height: 8px;
    border-radius: 2px;
    opacity: 0.85;
  }
</style>
