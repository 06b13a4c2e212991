// Keys as people read and type them. One whose spaces would not show is written as a JSON string.

export function showKey(key: string): string {
  if (!/^[\s"]|\s$|\s\s/.test(key)) return key;
  const escape = (space: string) => '\\u' + space.charCodeAt(0).toString(16).padStart(4, '0');
  return JSON.stringify(key).replace(/[^\S ]| (?= )/g, escape);
}

/** Reverses showKey. Spaces outside quotes come from pasting, and are dropped. */
export function typedKey(text: string): string {
  const trimmed = text.trim();
  try {
    return trimmed.startsWith('"') ? JSON.parse(trimmed) : trimmed;
  } catch {
    return trimmed;
  }
}
