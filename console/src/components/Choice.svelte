<!-- @component A select that edits a URL parameter, and returns to the first page. -->
<script lang="ts">
  import { amend, go } from '../lib/router';

  interface Props {
    label: string;
    name: string;
    value: string;
    options: string[];
    /** Options that are listed only while they are chosen. */
    hidden?: string[];
    text?: (option: string) => string;
  }
  const { label, name, value, options, hidden = [], text = String }: Props = $props();
  const listed = $derived(options.filter((option) => option === value || !hidden.includes(option)));
  const id = $props.id();
</script>

<span>
  <label for={id}>{label}</label>
  <select {id} {value} onchange={(e) => go(amend({ [name]: e.currentTarget.value, page: '' }))}>
    {#each new Set([...listed, value]) as option (option)}<option value={option}>{text(option)}</option>{/each}
  </select>
</span>

<style>
  span {
    display: inline-flex;
    gap: 8px;
    max-width: 100%;
  }
  select {
    min-width: 120px;
  }
</style>
