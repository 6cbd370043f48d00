import { expect, it } from '@jest/globals';
import { RETENTION, type DeployClusterInput } from '@holdfast/domain';
import { backupWarningsOf, sentenceOf } from '@holdfast/workflows/operations';
import type { ApiDependencies } from '../api-dependencies.js';
import { defaultBackupsOn } from './new-clusters.js';

it.each([
  ['aws', 'borg', '/backups', {}, 'no-repository', 'no shared folder'],
  ['aws', 's3', 's3://bucket', { machineRole: true }, 'no-repository', 'no role'],
  ['aws', 's3', 's3://bucket', {}, 'scheduled', 'daily'],
  ['ssh', 's3', 's3://bucket', { machineRole: true }, 'scheduled', 'daily'],
])('plans a cluster on %s with the default %s %s %j as %s', async (provider, kind, url, login, outcome, warning) => {
  const store = { readState: async () => ({ state: { current: { scope: 'project', location: { kind, url }, loginReference: 'login' } } }) };
  const ports = { backsUpByDefault: true, backups: {}, store, secrets: { get: async () => JSON.stringify(login) } } as unknown as ApiDependencies;
  const defaultBackups = await defaultBackupsOn(ports, 'default', provider);
  expect(defaultBackups.outcome).toBe(outcome);
  const warnings = backupWarningsOf({ name: 'shop', supportLevel: Object.keys(RETENTION)[0], defaultBackups } as DeployClusterInput);
  expect(warnings.map(sentenceOf).join()).toContain(warning);
});
