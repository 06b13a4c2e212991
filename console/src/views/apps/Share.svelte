<!-- @component A count with its share of a total. -->
<script lang="ts">
  import { decimal, integer } from '../../lib/format';
  import type { Int64 } from '../../lib/messages';

  const { n = '0', of = '0' }: { n?: Int64 | bigint; of?: Int64 | bigint } = $props();
</script>

{integer(n)}
<span class="muted">{Number(of) ? `${decimal((100 * Number(n)) / Number(of))}%` : '–'}</span>

<style>
  /* Without the gap, "6 75%" would read as one number. */
  @media (width < 600px) {
    span::before {
      content: '(';
    }
    span::after {
      content: ')';
    }
  }
  @media (width >= 600px) {
    span {
      display: inline-block;
      min-width: 60px;
    }
  }
</style>
