import { beforeAll, expect, it } from '@jest/globals';
import { KNOWN_FAILURES } from './known-failures.js';
import { simulate, type CaseResult } from './launch.js';

/** What was wrong in the product, and a case that failed before the fix. */
const FIXED: readonly (readonly [fault: string, example: string])[] = [
  ['Shards kept a node in their lists that was lost just before its removal', 'remove-node/shards-whole/drain-shard/server-destroyed@1'],
  ['Shards kept a new node in their lists that was lost just before the undo', 'add-node/shards-new/attach-replicas/server-destroyed@1'],
  ['A rolling reboot or update failed at its restart while Temporal was away', 'reboot-cluster/shards/stop-node-2/temporal-away@1'],
  [
    'A renewal recorded an empty certificate for a silent node, which stopped the watcher',
    'renew-certificates/sync/certify-servers/fails-once/server.certify@1',
  ],
  ['A renewal recorded a pool without a port', 'renew-certificates/sync-pooled/certify-pool/fails-once/pool.open@1'],
  ['An overtaken worker set a password that nobody was told', 'reset-user-password/replicas/reset-password/worker-pauses/sql.apply@2'],
  ['A reboot started a former primary that had not become a replica', 'reboot-node/sync-primary/rejoin-old-primary/server-lost@1'],
  ['The undo of an offline upgrade left the replicas stopped', 'upgrade-cluster/replicas-offline/convert-data/cancel@2'],
];

let results: Map<string, CaseResult>;

beforeAll(async () => {
  const names = [...FIXED.map(([, example]) => example), ...KNOWN_FAILURES.map(({ example }) => example)];
  results = new Map((await simulate(...names.flatMap((name) => ['--case', name]))).map((result) => [result.name, result]));
}, 600_000);

it.each(FIXED)('is fixed: %s', (_, example) => {
  expect(results.get(example)).not.toHaveProperty('failure');
});

for (const { fault, example, explains } of KNOWN_FAILURES) {
  it(`still fails as listed: ${fault}`, () => {
    expect(`${example} ${results.get(example)?.failure}`).toMatch(explains);
  });
}
