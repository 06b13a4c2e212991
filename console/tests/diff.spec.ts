import { expect, test } from '@playwright/test';
import { diff, excerpts } from '../src/views/grain/diff';

test('a sliding window is one removal and one addition', () => {
  expect(diff({ recent: [1, 2, 3] }, { recent: [2, 3, 4] })).toEqual([
    { path: 'recent[0]', before: 1 },
    { path: 'recent[2]', after: 4 },
  ]);
});

test('changes are found inside lists, and under any key', () => {
  const [before, after] = [
    '{"a":[{"n":"9007199254740992"}],"__proto__":1}',
    '{"a":[{"n":"9007199254740993"}],"constructor":[2]}',
  ];
  expect(diff(JSON.parse(before), JSON.parse(after))).toEqual([
    { path: '__proto__', before: 1 },
    { path: 'a[0].n', before: '9007199254740992', after: '9007199254740993' },
    { path: 'constructor[0]', after: 2 },
  ]);
});

test('excerpts show the difference, and whole numbers', () => {
  const [before, after] = ['a', 'b'].map((end) => 'x'.repeat(100) + end);
  expect(excerpts({ path: '', before, after })).toEqual(['…xxxxxxa"', '…xxxxxxb"']);
  const numbers = ['18446744073709551614', '18446744073709551615'];
  expect(excerpts({ path: '', before: numbers[0], after: numbers[1] })).toEqual(numbers);
});
