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
  expect(await table('Key,C\na,1')).toEqual([{ key: 'a', json: '{"c":"1"}', line: 2 }]);
  for (const text of ['key;c\na;0,125', 'key\tc\na\t0.125'])
    expect(await table(text)).toEqual([{ key: 'a', json: '{"c":"0.125"}', line: 2 }]);
  await expect(table('key;c\na;1.000')).rejects.toThrow('thousands separator');
  await expect(table('key,c,c\na,1,2')).rejects.toThrow('one column c');
  await expect(table('key,c\na,1,5')).rejects.toThrow('Row 1 (line 2)');
  await expect(table('key,c\r\n\r\n"a\r\nb",1\r\nc')).rejects.toThrow('Row 2 (line 5)');
  await expect(table('key,c\na,"1\nb,2')).rejects.toThrow('not valid CSV');
});

test('a format that only the CLI reads is refused', async () => {
  for (const line of [
    '0.0.0.0 a.test',
    '::1 localhost',
    '! Title: x',
    '// note',
    '#two words',
    '[Adblock Plus]',
    '192.0.2.1-192.0.2.9',
    'address=/a.test/0.0.0.0',
    'local-zone: a.test always_nxdomain',
    'a.test CNAME .',
    'a.test 17',
    'a.test b.test',
  ]) {
    await expect(keys(`a\n${line}`), line).rejects.toThrow(/Line 2 .* granary app list --from/);
  }
  const plain = ['Ann Lee', '404 Main St', 'Block A 12', 'Shop.com 1234', '!secret!', '//a.test/x', '2001:db8::/32'];
  expect((await keys(plain.join('\n'))).map(({ key }) => key)).toEqual(plain);
});

test('a range in two columns is refused', async () => {
  const ranges = (text: string) =>
    readListFile(new Blob([text]), { name: 'l', cidr: true, columns: [{ name: 'c', type: 'TYPE_INT' }] });
  await expect(ranges('key,mask,c\n10.0.0.0,8,1')).rejects.toThrow('delete mask');
  await expect(ranges('key,ip_to,c\n10.0.0.0,10.0.0.9,1')).rejects.toThrow('delete ip_to');
  expect(await ranges('key,mask,c\n10.0.0.0/8,8,1')).toHaveLength(1);
  expect(await ranges('key,vendor,c\n10.0.0.1,x,1')).toHaveLength(1);
});
