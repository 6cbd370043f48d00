import { describe, expect, it } from '@jest/globals';
import { aliasActions } from './aliases.js';

describe('the aliases of a restore', () => {
  it('leave out one that replaced an index during the backup, and those of missing indexes', () => {
    const saved = { products_v2: { aliases: { products: {}, shop: { is_write_index: true } } }, later: { aliases: { shop: {} } } };
    const present = { products: { aliases: {} }, products_v2: { aliases: {} } };
    expect(aliasActions(saved, present)).toEqual([{ add: { index: 'products_v2', alias: 'shop', is_write_index: true } }]);
  });
});
