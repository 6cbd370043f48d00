import { expect, it } from '@jest/globals';
import { requireUsableByNodes } from './cloud-repository.js';

const ON_CLOUD = { name: 'shop', cloudAccountId: 'main' };

it('refuses folders and machine roles on a cloud, and only there', () => {
  expect(() => requireUsableByNodes(ON_CLOUD, { kind: 'borg', url: '/backups' }, {})).toThrow('no shared folder');
  expect(() => requireUsableByNodes(ON_CLOUD, { kind: 's3', url: 's3://bucket' }, { machineRole: true })).toThrow('no role');
  expect(() => requireUsableByNodes(ON_CLOUD, { kind: 'borg', url: 'ssh://borg@host/backups' }, {})).not.toThrow();
  expect(() => requireUsableByNodes({ name: 'shop' }, { kind: 'local', url: '/backups' }, {})).not.toThrow();
});
