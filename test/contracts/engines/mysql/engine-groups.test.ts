import { byName } from '../../../support/by-name.js';
import { describeGalera } from './engine-galera.harness.js';
import { describeGroupReplication } from './engine-group-replication.harness.js';

const GROUPS = [
  { name: 'mariadb', describeGroup: describeGalera },
  { name: 'mysql', describeGroup: () => describeGroupReplication('9.7') },
  { name: 'mysql-8.4', describeGroup: () => describeGroupReplication('8.4') },
];

// HOLDFAST_TEST_GROUPS names one; `./holdfast test --all` runs each by itself.
for (const { describeGroup } of byName(GROUPS, process.env['HOLDFAST_TEST_GROUPS'] ?? 'mariadb,mysql')) describeGroup();
