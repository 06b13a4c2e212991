/** All apps share these streams. STREAM/APP names one app's part. */
export const appStreams = ['app.actors', 'app.decisions', 'app.labels'];

export function splitStream(name: string): { stream: string; app?: string } {
  const [stream, app] = name.split('/');
  return appStreams.includes(stream) ? { stream, app } : { stream: name };
}
