import type { UpgradeTrait } from '@holdfast/domain';

const WAY_BACK = 'A roll-back is no longer possible once a schema change or a grant uses something that the old version lacks.';
const LATE_CHECKS =
  'The check tries the definitions, but MySQL reads the files only after the point of no return. ' +
  'If it rejects them then, the cluster stays down and you must restore a backup. Try it first with --rehearse --offline.';

/** What applications can notice in each version, and no check can find. */
const CHANGES: Readonly<Record<string, readonly string[]>> = {
  '8.4': [
    'MySQL 8.4 refuses new foreign keys to columns without a unique key, also in a dump, unless you set restrict_fk_on_non_standard_key to OFF.',
    'It lacks statements such as SHOW MASTER STATUS and SHOW SLAVE STATUS, which monitoring and capture tools may send.',
    'The defaults of innodb_adaptive_hash_index (OFF), innodb_io_capacity (10000) and temptable_max_ram change.',
  ],
  '9.7': [
    'MySQL 9.7 enforces REFERENCES in the definition of a new column, which 8.4 ignores. IGNORE no longer covers a subquery that returns several rows.',
    'EXPLAIN prints other formats, unless you set explain_format to TRADITIONAL and explain_json_format_version to 1.',
  ],
  '11.8': [
    'The cluster keeps the default collations of 10.11, and innodb_snapshot_isolation stays OFF. New clusters of 11.8 differ in both.',
    'MariaDB 11.8 estimates costs differently, so queries can get other plans. --rehearse compares them.',
  ],
};

export const MYSQL_UPGRADE: UpgradeTrait = ({ from, to, mode }) => {
  // A server converts only the data of the long-term release before it.
  if (from === '8.0' && to !== '8.4') return { through: '8.4' };
  const changes = CHANGES[to] ?? [];
  // In a group of mixed versions, the newer members would be read-only.
  return {
    methods: mode === 'multi-primary' ? ['offline'] : ['live', 'offline'],
    caveats: [WAY_BACK, ...changes],
    inPlaceCaveats: [{ danger: LATE_CHECKS }, ...changes],
  };
};

export const MARIADB_UPGRADE: UpgradeTrait = ({ to, mode }) => {
  const changes = CHANGES[to] ?? [];
  return { methods: [mode === 'multi-primary' ? 'rolling' : 'live', 'offline'], caveats: [WAY_BACK, ...changes], inPlaceCaveats: changes };
};
