import { COLUMNSTORE_PARAMETERS, COLUMNSTORE_TUNING } from './columnstore-parameters.js';

const GIB = 1024 ** 3;

it('gives the released shares of a node’s memory', () => {
  const settings = COLUMNSTORE_TUNING.settingsFor({ memoryBytes: 64 * GIB }, 'peers');
  expect(settings).toEqual({ block_cache_size: '16384M', total_um_memory: '16384M', innodb_buffer_pool_size: '4096M' });
});

it.each([
  [{}, false],
  [{ block_cache_size: '2048M' }, false],
  [{ block_cache_size: '3072M' }, true],
  [{ block_cache_size: '3072M', total_um_memory: '64M', innodb_buffer_pool_size: '64M' }, false],
])('judges %j together with the other sizes', (values, isTooLarge) => {
  expect(COLUMNSTORE_TUNING.whyTooLarge?.(values, 4 * GIB) !== undefined).toBe(isTooLarge);
});

it.each([
  ['sql_mode', 'ansi,no_backslash_escapes'],
  ['total_um_memory', '25%'],
  ['block_cache_size', '8'],
  ['allow_disk_based_join', 'maybe'],
])('refuses %s = %s', (name, value) => {
  const rule = COLUMNSTORE_PARAMETERS.ruleOf(name, '10.11');
  expect(typeof rule === 'string' ? rule : rule(value)).toHaveProperty('expected');
});
