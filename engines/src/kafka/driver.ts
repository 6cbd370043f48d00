import type { EngineRegistry, PeersDriver } from '@holdfast/domain';
import { surveyOf } from '../kit/disk-survey.js';
import { PASSWORDS } from './accounts.js';
import { backupsWithin } from './backups/index.js';
import { INTERNAL_PASSWORDS, PEER_PASSWORDS } from './internal-passwords.js';
import { LAYOUT } from './layout.js';
import * as membership from './membership.js';
import { configure, KAFKA_TUNING } from './parameters.js';
import { MONITOR, probe } from './probe.js';
import { whyUnableToForget, whyUnsafeToAdd, whyUnsafeToRemove, whyUnsafeToStop } from './safety.js';
import { certify, javaCommand, stop } from './server.js';
import { terminal } from './terminal.js';

/** It has no `prepareStop`, because a broker that is asked to stop hands its partitions over by itself. */
const server: PeersDriver = {
  install: async (node) => void (await javaCommand(node, 'flags')),
  certify,
  configure,
  start: membership.startMember,
  stop,
  probe,
  ...membership,
  whyUnsafeToAdd,
  whyUnsafeToStop,
  whyUnsafeToRemove,
  whyUnableToForget,
};

const disk = { survey: surveyOf(LAYOUT.data, '__cluster_metadata-0') };
const passwords = { passwords: PASSWORDS, internalPasswords: INTERNAL_PASSWORDS, peerPasswords: PEER_PASSWORDS };

export const KAFKA_DRIVERS: EngineRegistry = {
  kafka: [{ topology: 'peers', server, ...passwords, monitor: MONITOR, disk, backups: backupsWithin(), tuning: KAFKA_TUNING, terminal }],
};
