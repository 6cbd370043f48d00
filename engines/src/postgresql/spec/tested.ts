import { SHOWN_BY_CONTRACT, type Evidence } from '@holdfast/domain';

const contract = (version: string): Evidence => ({ version, suite: `contract/engine-postgresql ${version}`, shows: SHOWN_BY_CONTRACT.replicas });
const backups = (version: string): Evidence => ({ version, suite: `contract/backups-postgresql postgresql-${version}`, shows: ['pointInTimeRecovery'] });
const extensions = (version: string): Evidence => ({ version, suite: `contract/postgresql-extensions postgresql-${version}`, shows: ['extensions'] });
const capture = (version: string): Evidence => ({ version, suite: `contract/change-capture-postgresql postgresql-${version}`, shows: ['changeCapture'] });

export const POSTGRESQL_TESTED: readonly Evidence[] = [
  ...['18', '17', '16', '15', '14'].map(contract),
  ...['18', '15'].map(backups),
  ...['18', '17', '15'].map(extensions),
  ...['18', '17', '14'].map(capture),
  { version: '18', suite: 'machines/maker-sources.ssh', provider: 'ssh', shows: ['primary-replica', 'pool'] },
  { version: '18', suite: 'contract/pool', shows: ['pool'] },
  { version: '15', suite: 'machines/cluster.docker postgresql', provider: 'docker', shows: ['primary-replica'] },
  { version: '15', suite: 'machines/cluster.ssh', provider: 'ssh', shows: ['primary-replica'] },
];

export const TIMESCALEDB_TESTED: readonly Evidence[] = [
  { version: '18', suite: 'contract/engine-timescaledb all-18', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '17', suite: 'contract/engine-timescaledb all', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '17', suite: 'contract/backups-postgresql timescaledb-17', shows: ['pointInTimeRecovery'] },
  { version: '17', suite: 'machines/cluster.docker timescaledb', provider: 'docker', shows: ['primary-replica'] },
];
