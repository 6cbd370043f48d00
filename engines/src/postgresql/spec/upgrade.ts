import type { UpgradeTrait } from '@holdfast/domain';

const CAVEATS = [
  'Schema changes are refused from the start of the copy until the upgrade is finished. Temporary tables keep working.',
  'Materialized views are computed again before each switch.',
  'Until the upgrade is finished, functions that tables call may run with the rights of any of your roles. Trust all who can create them.',
];
const AS_SUPERUSER = 'pg_upgrade may call users’ functions as the superuser, who can run programs on the node. Trust all who can create them.';
const CREATE_ROLE = 'The administrator gets CREATE ROLE in place of holdfast.create_user, holdfast.set_password and holdfast.drop_user.';

export const UPGRADE: UpgradeTrait = ({ from, to }) => ({
  methods: ['live', 'offline'],
  caveats: Number(from) < 16 && Number(to) >= 16 ? [...CAVEATS, CREATE_ROLE] : CAVEATS,
  inPlaceCaveats: [AS_SUPERUSER],
});

const SAME_EXTENSION = 'The TimescaleDB extension keeps its version. The check refuses the upgrade if the new packages lack that version.';

export const TIMESCALEDB_UPGRADE: UpgradeTrait = () => ({
  methods: ['offline'],
  whyOffline: 'A live upgrade uses logical replication, which does not carry the new chunks of hypertables.',
  inPlaceCaveats: [SAME_EXTENSION, AS_SUPERUSER],
});
