// The sample of `./holdfast test undo`. docs/contributing/testing.md says how fixes.txt was made.

export const SEED = '0c016c71';
export const DRAWS = 20;

/**
 * For each drawn fix, the suite of the gate that should fail without it. `file` and `test`, a pattern of names, only shorten the run.
 * @type {Record<string, { suite: string, file?: string, test?: string }>}
 */
export const CATCHES = {
  '202dc6f9': { suite: 'contract/postgresql-extensions postgresql-18', test: '^(?!other servers)' },
  d93b6176: { suite: 'browser/extensions-and-capture', test: 'adds an extension' },
  '2111588c': { suite: 'contract/parameters-mysql mariadb', test: 'a variable that is unset' },
  '05d4cd8e': { suite: 'contract/parameters-postgresql', test: 'reports a pending restart|starts with room' },
  '7e023c65': { suite: 'unit', file: 'engines/src/clickhouse/part-moves.test.ts' },
  '1ac20510': { suite: 'contract/api', file: 'test/contracts/api/api.default-backups.test.ts' },
  db30a127: { suite: 'contract/windows', test: 'also asks for the permission' },
  c52af850: { suite: 'contract/notifications', test: 'the rest of a page' },
  '6b77a485': { suite: 'unit', file: 'engines/src/postgresql/administration/queries.test.ts' },
  '67f03b63': { suite: 'unit', file: 'infra/src/providers/debian/node-output.test.ts' },
  e7fa65a5: { suite: 'contract/peers-cassandra', test: 'deploys, and takes writes|a banned node' },
  '001af06b': { suite: 'workflow/lost-primary', test: 'a lost replica is powered off' },
  '5b83fa19': { suite: 'browser/input', test: 'allowlist' },
  a2fb68d8: { suite: 'workflow/chain', test: 'the whole duration' },
  e08d610d: { suite: 'unit', file: 'engines/src/mysql/copy-tools.test.ts' },
  '5467e660': { suite: 'contract/ssh-hosts', test: 'a clock that it cannot read' },
  e9bcaf56: { suite: 'contract/activities', file: 'test/contracts/activities/activities.migration.test.ts', test: 'left the cluster closed' },
  '6e0f49e0': { suite: 'unit', file: 'services/worker/src/main/remedies/remedies.test.ts' },
  '2999aa56': { suite: 'contract/api', file: 'test/contracts/api/api.comparisons.test.ts', test: 'zone' },
  dfb523d2: { suite: 'contract/engine-redis valkey-9', test: 'no member of the cluster' },
};
