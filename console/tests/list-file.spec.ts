import { expect, test } from '@playwright/test';
import { readListFile } from '../src/views/apps/list-file';

const keys = (data: BlobPart) => readListFile(new Blob([data]), { name: 'l' });
const table = (text: string) =>
  readListFile(new Blob([text]), { name: 'l', columns: [{ name: 'c', type: 'TYPE_INT' }] });

test('the file of a list is read exactly or refused', async () => {
  expect((await keys('# note\r\n a \r#tag\n\nNA')).map(({ key }) => key)).toEqual(['a', '#tag', 'NA']);
  await expect(keys('# note')).rejects.toThrow('no rows');
  await expect(keys('a\nb,c')).rejects.toThrow('Line 2');
  await expect(keys(new Uint8Array([0xe9, 0x61]))).rejects.toThrow('UTF-8');
  await expect(table('key,c,c\na,1,2')).rejects.toThrow('one column c');
  await expect(table('key,c\na,1,5')).rejects.toThrow('Row 1');
  await expect(table('key,c\na,"1\nb,2')).rejects.toThrow('not valid CSV');
});
