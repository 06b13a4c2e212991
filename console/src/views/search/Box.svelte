<script lang="ts">
  import { go, link, param, view } from '../../lib/router';

  let text = $derived(view() === 'search' ? param('q') : '');

  function search(event: SubmitEvent) {
    event.preventDefault();
    go(link('search', { q: text }));
  }
</script>

<form role="search" aria-label="All apps" onsubmit={search}>
  <input
    type="search"
    aria-label="Search all apps"
    placeholder="Decision id or key"
    autocomplete="off"
    spellcheck="false"
    bind:value={text}
  />
</form>

<style>
  input {
    width: 100%;
  }
  @media (width < 760px) {
    form {
      flex: 100%;
      order: 1;
      padding: 0 8px;
    }
  }
</style>
