<script lang="ts">
  import Self from './Field.svelte';
  import { blank, type Draft, newDraft, type Shape } from './schema';

  /** The name is a path from the root message, which has none. */
  let {
    shape,
    draft = $bindable(),
    name = '',
    id,
  }: { shape: Shape; draft: Draft; name?: string; id: string } = $props();
  const integer = { pattern: '-?\\d+', title: 'A whole number' };
</script>

{#if shape.form === 'message' && draft.text}
  <div class={['fields', { nested: name }]}>
    {#each shape.fields() as field, i (field.name)}
      {const path = $derived(name ? `${name}.${field.name}` : field.name)}
      <label class="mono wrap" for="{id}-{i}">{field.name}{field.oneof ? ` (one of ${field.oneof})` : ''}</label>
      <div class="value">
        <Self shape={field.shape} bind:draft={draft.children[i]} name={path} id="{id}-{i}" />
        {#if field.shape.form === 'message' && draft.children[i].text}
          <button type="button" class="small" aria-label="Unset {path}" onclick={() => (draft.children[i] = blank())}>
            Unset
          </button>
        {/if}
      </div>
    {:else}
      <p class="muted">This message has no fields.</p>
    {/each}
  </div>
{:else if shape.form === 'message'}
  <button type="button" class="small" {id} aria-label="Set {name}" onclick={() => (draft = newDraft(shape))}>
    Set {shape.hint}
  </button>
{:else if 'element' in shape}
  <div class="stack tight grow">
    {#each draft.children as child, i (child)}
      <div class="value">
        {#if shape.form === 'map'}<input
            class="grow"
            aria-label="Key of {name}[{i}]"
            placeholder="key"
            bind:value={child.key}
          />{/if}
        <Self shape={shape.element} bind:draft={draft.children[i]} name="{name}[{i}]" id="{id}-{i}" />
        <button type="button" class="small" aria-label="Remove {name}[{i}]" onclick={() => draft.children.splice(i, 1)}>
          Remove
        </button>
      </div>
    {/each}
    <div>
      <button
        type="button"
        class="small"
        {id}
        aria-label="Add to {name}"
        onclick={() => draft.children.push(newDraft(shape.element))}
      >
        Add
      </button>
    </div>
  </div>
{:else if 'options' in shape}
  <select class="grow" {id} aria-label={name} bind:value={draft.text}>
    {#if !name.endsWith(']')}<option value="">unset</option>{/if}
    {#each shape.options as option (option)}<option>{option}</option>{/each}
  </select>
{:else}
  <input
    class="grow"
    {id}
    aria-label={name || 'Value'}
    placeholder={shape.hint}
    autocomplete="off"
    spellcheck="false"
    {...shape.form.startsWith('int') ? integer : {}}
    bind:value={draft.text}
  />
{/if}

<style>
  .fields {
    display: grid;
    flex: 1;
    grid-template-columns: fit-content(40%) minmax(0, 1fr);
    align-items: start;
    gap: 8px 14px;
    min-width: 0;
  }
  .nested {
    padding-left: 12px;
    border-left: 2px solid var(--line);
  }
  label {
    min-height: 30px;
    white-space: normal;
  }
  .value {
    display: flex;
    align-items: start;
    gap: 6px;
  }
  button {
    margin-top: 3px;
  }
  @media (width < 560px) {
    .fields {
      grid-template-columns: minmax(0, 1fr);
      gap: 2px;
    }
  }
</style>
