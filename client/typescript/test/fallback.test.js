import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { AlreadyExists, Fallback, InvalidArgument, ResourceExhausted, Unavailable } from '../dist/index.js';

const results = {
  approve: { outcome: 'approve' },
  review: { outcome: 'review' },
  decline: { outcome: 'decline' },
  block: { outcome: 'block', stopped: true },
  degraded: { outcome: 'approve', degraded: true },
  unavailable: new Unavailable(''),
  overloaded: Object.assign(new ResourceExhausted('', 'KEY_OVERLOADED'), { metadata: { entity: 'device' } }),
  invalid: new InvalidArgument(''),
  conflict: new AlreadyExists(''),
};

const cases = JSON.parse(readFileSync(new URL('../../testdata/fallback.json', import.meta.url), 'utf8'));
for (const [name, steps] of Object.entries(cases)) {
  test(name, (t) => {
    let now = 0;
    t.mock.method(globalThis.performance, 'now', () => now);
    const fallback = new Fallback({ allowance: 100, maxKeys: 3 });
    for (const step of steps) {
      now += 3_600_000 * (step.waitHours ?? 0);
      const decide = () => fallback.decide(results[step.result], step);
      if (step.want === 'error') assert.throws(decide, results[step.result]);
      else assert.equal(decide(), step.want, JSON.stringify(step));
    }
  });
}

test("a fault of the caller's is not approved", () => {
  const fallback = new Fallback({ allowance: 100 });
  const payment = { id: 1, amount: 1, keys: { card: 'a' } };
  assert.throws(() => fallback.decide(new TypeError(), payment), TypeError);
  for (const amount of [undefined, null, ' ', 'x', 1.5, true, NaN]) {
    assert.equal(fallback.decide(results.unavailable, { ...payment, amount }), 'decline');
  }
});
