import { SHOWN_BY_CONTRACT, type Evidence } from '@holdfast/domain';

export const MYSQL_TESTED: readonly Evidence[] = [
  { version: '9.7', suite: 'contract/engine-mysql.mysql', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '9.7', suite: 'contract/engine-groups mysql', shows: SHOWN_BY_CONTRACT.group },
  { version: '9.7', suite: 'contract/backups-mysql mysql', shows: ['pointInTimeRecovery'] },
  { version: '9.7', suite: 'contract/backups-mysql mysql-group', shows: ['pointInTimeRecovery'] },
  { version: '9.7', suite: 'contract/cdc-mysql mysql', shows: ['changeCapture'] },
  { version: '9.7', suite: 'machines/cluster.docker mysql', provider: 'docker', shows: ['primary-replica'] },
  { version: '9.7', suite: 'machines/cluster.docker mysql-group', provider: 'docker', shows: ['multi-primary'] },
  { version: '8.4', suite: 'contract/engine-mysql.mysql 8.4', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '8.4', suite: 'contract/backups-mysql mysql-8.4', shows: ['pointInTimeRecovery'] },
  { version: '8.4', suite: 'contract/engine-groups mysql-8.4', shows: SHOWN_BY_CONTRACT.group },
  { version: '8.4', suite: 'contract/backups-mysql mysql-8.4-group', shows: ['pointInTimeRecovery'] },
  { version: '8.0', suite: 'contract/engine-mysql.mysql 8.0', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '8.0', suite: 'contract/backups-mysql mysql-8.0', shows: ['pointInTimeRecovery'] },
];

export const MARIADB_TESTED: readonly Evidence[] = [
  { version: '11.8', suite: 'contract/engine-mysql.mariadb 11.8', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '11.8', suite: 'contract/backups-mysql mariadb-11.8', shows: ['pointInTimeRecovery'] },
  { version: '10.11', suite: 'contract/engine-mysql.mariadb', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '10.11', suite: 'contract/engine-groups mariadb', shows: SHOWN_BY_CONTRACT.group },
  { version: '10.11', suite: 'contract/backups-mysql mariadb', shows: ['pointInTimeRecovery'] },
  { version: '10.11', suite: 'contract/backups-mysql mariadb-group', shows: ['pointInTimeRecovery'] },
  { version: '10.11', suite: 'contract/cdc-mysql mariadb', shows: ['changeCapture'] },
  { version: '10.11', suite: 'machines/cluster.docker mariadb', provider: 'docker', shows: ['primary-replica'] },
  { version: '10.11', suite: 'machines/cluster.docker mariadb-group', provider: 'docker', shows: ['multi-primary'] },
];

const OF_COLUMNSTORE = { version: '10.11', byHand: 'HOLDFAST_COLUMNSTORE' } as const;

export const COLUMNSTORE_TESTED: readonly Evidence[] = [
  { ...OF_COLUMNSTORE, suite: 'contract/peers-columnstore', shows: ['single', 'encryption:single'] },
  { ...OF_COLUMNSTORE, suite: 'machines/peers.ssh columnstore', provider: 'ssh', shows: ['single', 'encryption:single', 'allowlist'] },
];
