import { describe, expect, it } from '@jest/globals';
import { rightsWithin } from './tokens.module.js';

const NOW = new Date('2030-01-01T00:00:00Z');
const LATER = new Date('2030-02-01T00:00:00Z');

describe('the rights of a new token', () => {
  it('are those of its creator when nothing is asked for', () => {
    expect(rightsWithin({}, {}, NOW)).toEqual({});
    expect(rightsWithin({ permissions: ['cluster.read'], expiresAt: LATER.toISOString() }, {}, NOW)).toEqual({ permissions: ['cluster.read'], expiresAt: LATER });
  });
  it.each([
    ['a permission that the creator lacks', { permissions: ['token.write'] }, { permissions: ['token.write', 'cluster.delete'] }, 'beyond-own-permissions'],
    ['an expiry after the creator’s', { expiresAt: LATER.toISOString() }, { expiresAt: new Date('2030-02-02T00:00:00Z') }, 'beyond-own-permissions'],
    ['an expiry in the past', {}, { expiresAt: NOW }, 'expired-already'],
  ])('never include %s', (_, creator, wish, code) => {
    expect(() => rightsWithin(creator, wish, NOW)).toThrow(expect.objectContaining({ code }));
  });
});
