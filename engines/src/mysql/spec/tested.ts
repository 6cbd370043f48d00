import { SHOWN_BY_CONTRACT, type Evidence } from '@holdfast/domain';

export const MYSQL_TESTED: readonly Evidence[] = [
  { version: '9.7', suite: 'contract/engine-mysql.mysql', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '9.7', suite: 'contract/engine-groups mysql', shows: SHOWN_BY_CONTRACT.group },
  { version: '9.7', suite: 'contract/backups-mysql mysql', shows: ['pointInTimeRecovery'] },
  { version: '9.7', suite: 'machines/cluster.docker mysql', provider: 'docker', shows: ['primary-replica'] },
  { version: '9.7', suite: 'machines/cluster.docker mysql-group', provider: 'docker', shows: ['multi-primary'] },
];

export const MARIADB_TESTED: readonly Evidence[] = [
  { version: '10.11', suite: 'contract/engine-mysql.mariadb', shows: SHOWN_BY_CONTRACT.replicas },
  { version: '10.11', suite: 'contract/engine-groups mariadb', shows: SHOWN_BY_CONTRACT.group },
  { version: '10.11', suite: 'contract/backups-mysql mariadb', shows: ['pointInTimeRecovery'] },
  { version: '10.11', suite: 'machines/cluster.docker mariadb', provider: 'docker', shows: ['primary-replica'] },
  { version: '10.11', suite: 'machines/cluster.docker mariadb-group', provider: 'docker', shows: ['multi-primary'] },
];
