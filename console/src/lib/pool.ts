/** A browser opens six connections to a node, and the shell needs two to stay connected. */
const parallel = 4;

/** Like Promise.all(items.map(run)), but with only a few calls under way at a time. */
export async function mapPooled<T, R>(items: T[], run: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  const queue = items.entries();
  async function work() {
    for (const [i, item] of queue) results[i] = await run(item);
  }
  await Promise.all(Array.from({ length: parallel }, work));
  return results;
}
