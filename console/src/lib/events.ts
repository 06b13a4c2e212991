export interface ServerEvent {
  event?: string;
  data?: string;
  id?: string;
}

/** Yields the server-sent events of each chunk. EventSource cannot send a bearer token. */
export async function* serverEvents(response: Response): AsyncGenerator<ServerEvent[]> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const blocks = (rest + chunk.value).split('\n\n');
    rest = blocks.pop()!;
    // A node writes each field on one line.
    yield blocks.map((block) =>
      Object.fromEntries(block.split('\n').map((line) => /^(\w+): (.*)$/s.exec(line)?.slice(1) ?? [])),
    );
  }
}
