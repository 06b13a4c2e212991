<!-- @component A text area with line numbers, which shows errors and warnings at their places and in a list. -->
<script lang="ts">
  import type { Note } from './subject';

  interface Props {
    label: string;
    text: string;
    errors: Note[];
    warnings: Note[];
    onedit: (text: string) => void;
  }
  const { label, text, errors, warnings, onedit }: Props = $props();
  const id = $props.id();
  const lines = $derived(text.split('\n'));
  const notes = $derived([
    ...errors.map((n) => ({ ...n, tone: 'bad' })),
    ...warnings.map((n) => ({ ...n, tone: 'warn' })),
  ]);
  let area: HTMLTextAreaElement;
  let box: HTMLElement;

  /** Splits a note's line around the word at its column. */
  function split({ line = 1, column }: Note) {
    const characters = Array.from(lines[line - 1] ?? '');
    const start = column
      ? column - 1
      : Math.max(
          0,
          characters.findIndex((c) => c !== ' '),
        );
    const rest = characters.slice(start).join('');
    const word = column ? /^(?:[\w.-]+|.?)/u.exec(rest)![0] : rest;
    return [characters.slice(0, start).join(''), word, rest.slice(word.length)];
  }

  function show(note: Note, index: number) {
    const [before, word] = split(note);
    const start = lines.slice(0, note.line! - 1).reduce((sum, line) => sum + line.length + 1, before.length);
    area.focus({ preventScroll: true });
    area.setSelectionRange(start, start + word.length);
    box.querySelector(`[data-note="${index}"]`)?.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  }

  // Unlike setting the value, the command can be undone.
  function keepIndent(event: KeyboardEvent) {
    if (event.key !== 'Enter' || event.isComposing) return;
    const line = area.value.slice(0, area.selectionStart).split('\n').at(-1)!;
    if (document.execCommand('insertText', false, '\n' + /^ */.exec(line)![0])) event.preventDefault();
  }
</script>

<div class="scroll code" bind:this={box}>
  <pre class="gutter" aria-hidden="true">{lines.map((_, i) => i + 1).join('\n')}</pre>
  <div class="text">
    <pre class="sizer">{text + ' '}</pre>
    <textarea
      aria-label={label}
      aria-describedby={id}
      aria-invalid={errors.length > 0}
      wrap="off"
      spellcheck="false"
      autocapitalize="off"
      autocomplete="off"
      value={text}
      bind:this={area}
      oninput={() => onedit(area.value)}
      onkeydown={keepIndent}></textarea>
    {#each notes as note, i (i)}
      {#if note.line}
        {const [before, word, after] = $derived(split(note))}
        {const isFirst = $derived(notes.findIndex((other) => other.line === note.line) === i)}
        <div class={['note', note.tone]} style:--line={Math.min(note.line, lines.length) - 1} aria-hidden="true">
          <span>{before}</span><span class="word" data-note={i}>{word || ' '}</span><span>{after}</span>
          {#if isFirst}<em class="clip">{note.message}</em>{/if}
        </div>
      {/if}
    {/each}
  </div>
</div>
<div {id} aria-live="polite">
  {#if notes.length}
    <ul class="pad rule stack tight">
      {#each notes as note, i (i)}
        <li class={['wrap', note.tone]}>
          {#if note.line}
            <button class="small" onclick={() => show(note, i)}>
              Line {note.line}{note.column ? `, column ${note.column}` : ''}
            </button>
          {/if}
          <strong>{note.tone === 'bad' ? 'Error' : 'Warning'}:</strong>
          {note.message}
        </li>
      {/each}
    </ul>
  {/if}
</div>

<style>
  .code {
    display: flex;
    align-items: start;
    isolation: isolate;
    max-height: max(300px, 100vh - 320px);
    scroll-padding: 20px 0 20px 60px;
  }
  .code:focus-within {
    outline: 2px solid var(--accent);
    outline-offset: -2px;
  }
  pre,
  textarea,
  .note {
    font: 12px/20px var(--mono);
    white-space: pre;
  }
  pre,
  textarea {
    padding: 8px 12px;
  }
  .gutter {
    position: sticky;
    z-index: 1;
    left: 0;
    min-width: 44px;
    flex: none;
    background: var(--subtle);
    color: var(--muted);
    text-align: right;
  }
  .text {
    position: relative;
    flex: 1 0 auto;
  }
  .sizer,
  .note span {
    visibility: hidden;
  }
  textarea {
    position: absolute;
    inset: 0;
    height: 100%;
    overflow: hidden;
    border: 0;
    border-radius: 0;
    outline: none;
    background: none;
    resize: none;
  }
  .note {
    position: absolute;
    inset: calc(8px + var(--line) * 20px) 0 auto;
    display: flex;
    padding: 0 12px;
    background: color-mix(in srgb, currentcolor 7%, transparent);
    pointer-events: none;
  }
  .word {
    position: relative;
  }
  .word::after {
    content: '';
    position: absolute;
    inset: auto 0 0;
    border-bottom: 2px solid;
    visibility: visible;
  }
  em {
    padding-left: 2ch;
  }
</style>
