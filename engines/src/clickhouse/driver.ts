import type { EngineRegistry, ModeDriver } from '@holdfast/domain';
import { surveyOf } from '../kit/disk-survey.js';
import { PASSWORDS } from './access.js';
import { BACKUPS } from './backups/index.js';
import { bucketConfiguration } from './configuration.js';
import { MONITOR } from './health.js';
import { INTERNAL_PASSWORDS, PEER_PASSWORDS } from './internal-passwords.js';
import { FILES } from './layout.js';
import { PEERS_DRIVER } from './peers.js';
import { reloadIfUp, writeTuning } from './server.js';
import { terminal } from './terminal.js';
import { writeXml } from './xml.js';

const DRIVER: ModeDriver = {
  topology: 'peers',
  server: PEERS_DRIVER,
  passwords: PASSWORDS,
  internalPasswords: INTERNAL_PASSWORDS,
  peerPasswords: PEER_PASSWORDS,
  monitor: MONITOR,
  disk: { survey: surveyOf(FILES.data, 'coordination/log') },
  backups: BACKUPS,
  terminal,
  tuning: {
    apply: async (node, credentials) => {
      await writeTuning(node);
      await reloadIfUp(node, credentials);
      return [];
    },
  },
};

const useBucket: NonNullable<ModeDriver['useBucket']> = async (node, bucket, credentials) => {
  await writeXml(node, FILES.bucket, bucketConfiguration(bucket));
  if (credentials !== undefined) await reloadIfUp(node, credentials);
};

export const CLICKHOUSE_DRIVERS: EngineRegistry = { clickhouse: [DRIVER], 'clickhouse-s3': [{ ...DRIVER, useBucket }] };
