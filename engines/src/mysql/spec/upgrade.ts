import type { UpgradeTrait } from '@holdfast/domain';

const WAY_BACK = 'A roll-back is no longer possible once a schema change or a grant uses something that the old version lacks.';
const COLLATION = 'In MariaDB 11.8, a new database or table that names a Unicode character set without a collation gets uca1400_ai_ci, not general_ci.';
const LATE_CHECKS =
  'MySQL runs its own checks only when the new version starts, after the point of no return. ' +
  'If it rejects the data then, the cluster stays down and you must restore a backup. Try it first with --rehearse --offline.';

export const MYSQL_UPGRADE: UpgradeTrait = ({ from, to, mode }) => {
  // A server converts only the data of the long-term release before it.
  if (from === '8.0' && to !== '8.4') return { through: '8.4' };
  // In a group of mixed versions, the newer members would be read-only.
  return { methods: mode === 'multi-primary' ? ['offline'] : ['live', 'offline'], caveats: [WAY_BACK], inPlaceCaveats: [LATE_CHECKS] };
};

export const MARIADB_UPGRADE: UpgradeTrait = ({ mode }) =>
  mode === 'multi-primary' ? { methods: ['rolling', 'offline'] } : { methods: ['live', 'offline'], caveats: [WAY_BACK, COLLATION] };
