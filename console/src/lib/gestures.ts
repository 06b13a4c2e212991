// One gesture presses one button once. A write often finishes between the two clicks of a double click. The second
// click would then repeat it, or press the button of a row that has moved under the pointer.

/** Drops the further clicks of a double click, and those of a held Enter key. `data-repeats` exempts a button. */
export function dropRepeatedPresses() {
  const drop = (event: Event, selector: string) => {
    const control = (event.target as Element).closest(selector);
    if (!control || control.hasAttribute('data-repeats')) return;
    event.preventDefault();
    event.stopImmediatePropagation();
  };
  addEventListener('click', (event) => event.detail > 1 && drop(event, 'button'), { capture: true });
  // Enter in an input submits its form.
  addEventListener('keydown', (event) => event.repeat && event.key === 'Enter' && drop(event, 'button, input'), {
    capture: true,
  });
}
