import type { CatalogueEngine } from '../catalogue/engine-traits.js';
import { internetWarnings, openAccessFaults } from './needed-allowlist.js';

const ENGINE = { traits: { peers: { modes: { 'multi-primary': { whyNeedsAllowlist: 'A port has no login.' } } } } } as CatalogueEngine;

it('requires an allowlist only where others can reach a port without a login', () => {
  expect(openAccessFaults(ENGINE, { mode: 'multi-primary', provider: 'ssh' })).toMatchObject([{ code: 'allowlist-required' }]);
  expect(openAccessFaults(ENGINE, { mode: 'multi-primary', provider: 'ssh' }, ['203.0.113.7'])).toEqual([]);
  expect(openAccessFaults(ENGINE, { mode: 'multi-primary', provider: 'local' })).toEqual([]);
  expect(openAccessFaults(ENGINE, { mode: 'single', provider: 'ssh' })).toEqual([]);
});

it('warns that the internet is admitted only on a cloud, and without a list that restricts', () => {
  expect(internetWarnings({ provider: 'hetzner' })).toEqual([expect.stringMatching(/^The whole internet/)]);
  expect(internetWarnings({ provider: 'aws', allowlist: ['0.0.0.0/1'] })).toEqual([expect.stringMatching(/^A large part/)]);
  expect([{ provider: 'aws', allowlist: ['203.0.113.5'] }, { provider: 'ssh' }].flatMap(internetWarnings)).toEqual([]);
});
