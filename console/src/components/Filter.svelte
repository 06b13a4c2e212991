<!-- @component A text field that edits a URL parameter as the user types, and returns to the first page. -->
<script lang="ts">
  import { onDestroy } from 'svelte';
  import type { HTMLInputAttributes } from 'svelte/elements';
  import { param, replace } from '../lib/router';

  const { label, name, ...rest }: { label: string; name: string } & HTMLInputAttributes = $props();
  let timer: number;

  function edit({ currentTarget: { value } }: { currentTarget: HTMLInputElement }) {
    clearTimeout(timer);
    timer = window.setTimeout(() => replace({ [name]: value, page: '' }), 200);
  }
  onDestroy(() => clearTimeout(timer));
  const value = $derived(param(name));
</script>

<label>
  {label} <input type="search" autocomplete="off" spellcheck="false" {name} {value} oninput={edit} {...rest} />
</label>
