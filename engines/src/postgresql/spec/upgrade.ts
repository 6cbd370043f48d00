import type { UpgradeTrait } from '@holdfast/domain';

const CAVEATS = [
  'Schema changes are refused from the start of the copy until the upgrade is finished. Temporary tables keep working.',
  // The switch says this if there are any.
  { omitted: 'Materialized views are computed again before each switch.' },
  'Until the upgrade is finished, functions that tables call may run with the rights of any of your roles. Trust all who can create them.',
];
const AS_SUPERUSER = { danger: 'pg_upgrade may call users’ functions as the superuser, who can run programs on the node. Trust all who can create them.' };
const CREATE_ROLE = 'The administrator gets CREATE ROLE in place of holdfast.create_user, holdfast.set_password and holdfast.drop_user.';

const REBUILDS = 'Indexes are rebuilt during the pause if the new version sorts or folds their text by other rules. --check-only names those for text search.';

/** What a version changes for applications, and no trial of the definitions shows. */
const CHANGES: Readonly<Record<number, string>> = {
  15: 'only the owner of a new database may create objects in its schema public, and hash_mem_multiplier defaults to 2 instead of 1',
  16: 'a bound cursor of PL/pgSQL is no longer named after its variable, and ALTER ROLE … INHERIT affects only later memberships',
  17: 'functions in new indexes and materialized views need their own search_path, and columns of pg_stat_bgwriter and pg_stat_statements differ',
  18: 'deferred triggers run as the role that caused them, and text search folds case by the database’s locale: with ICU, recompute stored tsvector values',
};

const changesBetween = (from: string, to: string): string[] =>
  Object.entries(CHANGES).flatMap(([since, text]) => (Number(from) < Number(since) && Number(since) <= Number(to) ? `From version ${since} on, ${text}.` : []));

export const UPGRADE: UpgradeTrait = ({ from, to }) => {
  const changes = [...(Number(from) < 16 && Number(to) >= 16 ? [CREATE_ROLE] : []), ...changesBetween(from, to)];
  return { methods: ['live', 'offline'], caveats: [...CAVEATS, ...changes], inPlaceCaveats: [AS_SUPERUSER, REBUILDS, ...changes] };
};

const SAME_EXTENSION = 'The TimescaleDB extension keeps its version. The check refuses the upgrade if the new packages lack that version.';

export const TIMESCALEDB_UPGRADE: UpgradeTrait = ({ from, to }) => ({
  methods: ['offline'],
  whyOffline: 'A live upgrade uses logical replication, which does not carry the new chunks of hypertables.',
  inPlaceCaveats: [SAME_EXTENSION, AS_SUPERUSER, REBUILDS, ...changesBetween(from, to)],
});
