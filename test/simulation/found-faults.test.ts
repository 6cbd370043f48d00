import { beforeAll, expect, it } from '@jest/globals';
import { simulate, type CaseResult } from './launch.js';

/** What was wrong in the product, and a case that failed before the fix. */
const FIXED: readonly (readonly [fault: string, example: string])[] = [
  ['Shards kept a node in their lists that was lost just before its removal', 'remove-node/shards-whole/drain-shard/server-destroyed@1'],
  ['Shards kept a new node in their lists that was lost just before the undo', 'add-node/shards-new/attach-replicas/server-destroyed@1'],
  ['A rolling reboot or update failed at its restart while Temporal was away', 'reboot-cluster/shards/stop-node-2/temporal-away@1'],
  [
    'A renewal recorded an empty certificate for a silent node, which stopped the watcher',
    'renew-certificates/sync/certify-servers/server-destroyed/machine.assertFencingToken@1',
  ],
  ['A renewal recorded a pool without a port', 'renew-certificates/sync-pooled/certify-pool/fails-once/pool.open@1'],
  ['An overtaken worker set a password that nobody was told', 'reset-user-password/replicas/reset-password/worker-pauses/sql.apply@2'],
  ['An offline upgrade waited twice for a lost primary before it made way', 'upgrade-cluster/replicas-offline/hold-clients/primary-lost-in-hang@1'],
  ['A reboot started a former primary that had not become a replica', 'reboot-node/sync-primary/rejoin-old-primary/server-lost@1'],
  ['The undo of an offline upgrade left the replicas stopped', 'upgrade-cluster/replicas-offline/convert-data/cancel@2'],
  ['A group that had lost half of its members could not remove them', 'remove-node/group-lost/preflight/server-destroyed@3'],
  ['One broken connection left a node of a shard synchronous', 'set-replication/shards/release-writes/fails-once@3'],
  ['A cancellation kept a slot in the events that was already dropped', 'drop-cdc-slot/replicas/drop-slot/cancel@1'],
  ['No repair released the log retained for a node that was gone', 'resize-cluster/pair-replacing/clone-data-4/server-lost@1'],
  ['The work folder of a backup stayed if its removal failed', 'back-up-cluster/replicas/take-backup/fails-for-good/machine.removePath@1'],
  ['A reboot kept the repair from a group that had lost its majority', 'reboot-node/group/leave-endpoint/server-lost@1'],
  ['Nothing took back the stop that a paused worker prepared late', 'reboot-node/peers/stop-turn-1/worker-pauses/server.prepareStop@1'],
  ['The watcher did not open an endpoint whose replacement was undone', 'replace-endpoint/sync/replace-machine/workflow-terminated@1'],
  ['The work folder of a backup stayed if a paused worker wrote late', 'back-up-cluster/replicas/take-backup/worker-pauses/machine.writeFile@1'],
  ['A late worker reserved log for a node that was gone', 'resize-cluster/pair-replacing/repoint-replicas/worker-runs-twice/server.followUpstream@1'],
  ['One broken connection failed the move of an endpoint', 'move-endpoint/group/move-endpoint/fails-once@1'],
  ['A cancelled reset left a password that nobody was told', 'reset-user-password/group/reset-password/cancel@1'],
  ['A former holder that a restore had set aside kept its proxy', 'restore-in-place/replicas-floating/move-endpoint/fails-once/movingAddress.release@1'],
  ['Requiring TLS succeeded although a node still accepted plaintext', 'renew-certificates/sync-plaintext/refuse-clear/fails-once/server.certify@1'],
  ['A paused worker recreated a password of a deleted cluster', 'rehearse-upgrade/shards/check-data/worker-pauses@1'],
  ['An interrupted backup left its work on a node that was set aside meanwhile', 'revert-restore/replicas/swap-nodes/worker-dies@1'],
  ['A former primary kept a parameter that was undone', 'story/undone-parameter-leaves-replica@1'],
  ['A primary that returned kept a parameter that was undone', 'story/undone-parameter-leaves-primary@1'],
  ['A former primary kept an extension that was undone', 'story/undone-extension-leaves-replica@1'],
  ['A primary that returned kept an extension that was undone', 'story/undone-extension-leaves-primary@1'],
  ['Clients stayed shut out after a cancelled restore and its repair', 'story/undone-restore-admits-clients@1'],
  ['One broken connection let a migration’s copy be removed unchecked', 'story/cancelled-migration-is-compared@1'],
  ['A requested repair was used up while a replica was away', 'story/missed-replica-is-repaired@1'],
  ['A requested repair was used up while a peer was away', 'story/missed-peer-is-repaired@1'],
  ['A member that was away when a restore was given up refused clients for good', 'story/missed-member-admits-clients@1'],
  ['A reboot that made way for a failover succeeded without rebooting', 'story/omitted-reboot-fails@1'],
  ['A successor that was lost at once was not replaced', 'fail-over-cluster/following/settle-endpoint/primary-stays-lost/leases.grant@1'],
  ['One lost answer made a replica seem the last', 'restore-in-place/replicas-borrowed/leave-sync-policy-3/answer-lost@1'],
  ['A new watcher ignored the loss limit', 'story/new-watcher-keeps-loss-limit@1'],
  ['An undo missed a fence that was recorded while it ran', 'resize-cluster/sync/fence-primary/workflow-terminated@1'],
  ['A release went on after its primary had crashed', 'release-cluster/following/flush-log/primary-stays-lost@1'],
  ['A replica must keep the replaced data if its primary is lost', 'story/borrowing-keeps-the-last-copy@1'],
  ['The return of a borrowed server must not block a roll-back', 'story/borrowing-rolls-back-at-once@1'],
  ['An upgrade switched to a borrowed server that was closed to clients', 'story/borrowing-opens-before-the-switch@1'],
  ['A copy on a borrowed server shut out a worker on another computer', 'story/borrowing-admits-another-worker@1'],
  ['A terminated workflow recorded a fence after its undo', 'story/terminated-run-records-late@1'],
  ['A stalled Temporal raised no alert', 'story/stalled-temporal-alerts@1'],
  ['An unreachable Temporal raised no alert', 'story/unreachable-temporal-alerts@1'],
  ['A user’s failover was refused past another operation’s point of no return', 'story/manual-failover-in-stall@1'],
  ['A user’s failover needed Temporal to get the lock', 'story/manual-failover-without-temporal@1'],
  ['Early timeouts must not keep a slow endpoint from finishing', 'story/slow-endpoint-finishes@1'],
  ['A failover ignored the sizes of hosts', 'story/larger-replica-takes-over@1'],
  ['Nothing noticed that the holder lacked the address', 'story/holder-lacks-address@1'],
  ['Maintenance kept the endpoint on a lost node', 'story/holder-lost-in-maintenance@1'],
  ['The endpoint must not move by facts that a recovery found outdated', 'story/holder-lost-after-recovery@1'],
  ['A worker’s death must not keep writes paused', 'story/worker-dies-in-switchover@1'],
  ['The removal of a dead server never ended', 'story/dead-server-is-removed@1'],
  ['A server that could not start after a reboot showed as healthy', 'story/server-does-not-start@1'],
  ['A failover chose a replica that had been promoted by mistake', 'story/stray-primary-is-not-chosen@1'],
  ['Beside a read-only primary, a failover chose a replica that had been promoted by mistake', 'story/stray-primary-beside-read-only-one@1'],
  ['After a recovery, a failover took its own fence for the loss of the primary', 'story/unrecorded-switchover-is-adopted@1'],
  ['A replica that a paused worker promoted stayed writable for a minute', 'story/late-promotion-is-repaired@1'],
  ['Any request after the loss of the primary held up its failover', 'story/request-after-loss-makes-way@1'],
  ['A failover waited for the reboot of a synchronous replica', 'reboot-node/sync/restart-machine/primary-stays-lost/provider.reboot@1'],
  ['The new primary had no leases while the former one rebooted', 'reboot-node/sync-primary/restart-machine/primary-stays-lost/provider.reboot@1'],
  ['Writes stayed paused when Temporal stalled', 'upgrade-cluster/replicas-offline/hold-clients/temporal-stalls@1'],
  ['A member forgot a lender whose removal was undone without a quorum', 'restore-in-place/group-borrowed/forget-node-3/server-lost@1'],
  ['One lost answer made a healthy cluster refuse a change', 'restore-in-place/group-borrowed/borrow-servers/answer-lost@1'],
  ['A revert swapped a healthy cluster for a destroyed node', 'revert-restore/group-borrowed/restrict-access/server-destroyed@1'],
];

let results: Map<string, CaseResult>;

beforeAll(async () => {
  const names = FIXED.map(([, example]) => example);
  results = new Map((await simulate(...names.flatMap((name) => ['--case', name]))).map((result) => [result.name, result]));
}, 600_000);

it.each(FIXED)('is fixed: %s', (_, example) => {
  expect(results.get(example)).not.toHaveProperty('failure');
});
