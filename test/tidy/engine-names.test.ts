import { expect, it } from '@jest/globals';
import { ENGINES } from '@holdfast/engines/specs';
import { repositoryFiles } from './repository-files.js';

/** Source outside engines/ that may name an engine, each with its reason. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  'activities/src/lib/endpoints/routing.ts': 'the wire protocols of health checks',
  'domain/src/ports/endpoint.ts': 'the wire protocols of health checks',
  'infra/src/endpoints/haproxy/configuration.ts': 'the wire protocols of health checks',
  'domain/src/grammar/connection-url.ts': 'the schemes of URLs',
  'workflows/src/operations/migration/configure-migration.ts': 'the schemes of URLs',
  'services/dashboard/src/clusters/engine-icon.tsx': 'a drawing for each engine',
  'services/cli/src/database/mysql-dump.ts': 'corrects what mysqldump writes',
  'services/cli/src/demo/demo.ts': 'the engine of the demo',
  'workflows/src/operations/clusters/deploy-cluster.ts': 'an example in the help',
  'services/cli/src/system/own-backup.ts': "Holdfast's own database",
  'infra/src/toolchain/': "the programs of Holdfast's own database",
};

const SOURCE = /^(?:domain|workflows|activities|infra|services)\/.*(?<!\.test|\.test-support|\.generated)\.tsx?$/;
const NAME = new RegExp(`['"\`](?:${ENGINES.map(({ id }) => id).join('|')})['"\`]`);
const withoutComments = (text: string) => text.replaceAll(/^\s*(?:\/\/|\/\*|\*).*$/gm, '');

const naming = repositoryFiles()
  .filter(({ path, text }) => SOURCE.test(path) && NAME.test(withoutComments(text)))
  .map(({ path }) => path);

it('the core asks the description of an engine, and compares no names', () => {
  expect(naming.filter((path) => !Object.keys(EXCEPTIONS).some((prefix) => path.startsWith(prefix)))).toEqual([]);
});

it('each exception is still needed', () => {
  expect(Object.keys(EXCEPTIONS).filter((prefix) => !naming.some((path) => path.startsWith(prefix)))).toEqual([]);
});
