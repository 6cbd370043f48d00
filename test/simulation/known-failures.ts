import type { CaseResult } from './launch.js';

/** A fault of the product that is not fixed yet. */
export interface KnownFailure {
  readonly fault: string;
  /** A case that shows it, as `--case` takes it. Its test fails once it passes. */
  readonly example: string;
  /** Matches `NAME FAILURE` of the cases that it explains. */
  readonly explains: RegExp;
}

export const KNOWN_FAILURES: readonly KnownFailure[] = [
  {
    fault: 'A group that has lost half of its members for good can be started again, but can neither remove nor replace them',
    example: 'remove-node/group-lost/preflight/server-destroyed@3',
    explains: /^remove-node\/group-lost\/\S+\/server-destroyed\S* events-disagree: \S+ has no server; \S+ has no server$/,
  },
  {
    fault: 'One broken connection leaves a node of a shard synchronous: the change gives a notice, and does not try again',
    example: 'set-replication/shards/release-writes/fails-once@3',
    explains: /^set-replication\/shards\/release-writes\/\S+ events-disagree: \S+ needs 1 replicas, and replication is async$/,
  },
  {
    fault: 'A migration that loses its primary while it is cancelled leaves the successor closed, with the copy',
    example: 'cancel-migration/replicas/check-source/server-destroyed@1',
    explains: /^cancel-migration\S*\/server-destroyed@\d+ not-serving/,
  },
  {
    fault: 'An operation that removes slots of capture can be cancelled or undone afterwards, and the events keep them',
    example: 'drop-cdc-slot/replicas/drop-slot/cancel@1',
    explains: /^(drop-cdc-slot|disable-cdc|sequence)\S* events-disagree: (the \w+ of capture differs?(; )?)+$/,
  },
  {
    fault: 'No repair releases the log that a server retains for a replica, after an undo that could not reach it or a late call of a paused worker',
    example: 'resize-cluster/pair-replacing/clone-data-4/server-lost@1',
    explains: /^(sequence|\S+\/(server-lost|primary-lost|worker-pauses|worker-runs-twice))\S* events-disagree: (\S+ retains log for [^;]+(; )?)+$/,
  },
  {
    fault: 'The work folder of a backup stays until the next backup, if its removal fails or a paused worker writes to it late',
    example: 'back-up-cluster/replicas/take-backup/fails-for-good/machine.removePath@1',
    explains: /^(sequence|\S+\/(fails-for-good|worker-pauses|worker-runs-twice))\S* left-behind: (backup-work on [^;]+(; )?)+$/,
  },
  {
    fault: 'If a group loses its majority while a member reboots, the reboot keeps the repair out for an hour',
    example: 'reboot-node/group/leave-endpoint/server-lost@1',
    explains: /never-ends: reboot-node goes on and on: open at start-server, wrong-node-state/,
  },
  {
    fault: 'A worker that pauses right before it prepares the stop of a peer does so after the restart, and nothing takes that back',
    example: 'reboot-node/peers/stop-turn-1/worker-pauses/server.prepareStop@1',
    explains: /^(sequence|\S+\/worker-(pauses|runs-twice))\S* events-disagree: the restart of \S+ is still prepared$/,
  },
  {
    fault: 'A replacement of the endpoint that is cancelled or terminated leaves it closed, and the watcher does not try again',
    example: 'replace-endpoint/sync/replace-machine/workflow-terminated@1',
    explains: /^replace-endpoint\S+\/(cancel|workflow-terminated)\S+ events-disagree: the endpoint is closed/,
  },
];

export const isUnexpected = ({ name, failure }: CaseResult): boolean =>
  failure !== undefined && !KNOWN_FAILURES.some(({ explains }) => explains.test(`${name} ${failure}`));
