// Tries the definitions on both versions, and names what only the new one rejects. See docs/how-to/upgrade-a-cluster.md#postgresql.
import type { EngineCredentials, EngineNode, Precheck } from '@holdfast/domain';
import { superuserEnvironment } from '../in-place/pg-upgrade.js';
import { belongsToExtension, FUNCTIONS, IS_USER_SCHEMA, RELATIONS } from '../migration/catalog.js';
import { noneOf } from '../migration/checks.js';
import { conninfo, textArray } from '../migration/links.js';
import type { Server } from '../server.js';
import { inEachDatabase, oneRow, quoteLiteral, type Session, withSession } from '../sql.js';
import { readRoutines, removedNamesIn, type Routine, SET_SEARCH_PATH } from './routines.js';
import { BUILT_IN_NAMES, runTrial, type TrialFailure, TrialIncomplete, type TrialSetup, type TrialSite } from './scratch-server.js';

export interface Trial {
  readonly method: 'live' | 'in-place';
  /** The serving primary. */
  readonly old: EngineNode;
  readonly fresh: TrialSite;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
}

/** For a version that is installed on the serving primary. */
export const ownSite = (node: EngineNode, credentials: EngineCredentials): TrialSite => ({
  node,
  env: superuserEnvironment({ node, credentials }),
  conninfoOf: (dbname) => conninfo({ dbname }, ['role=none']),
});

/** @param warn told why there was no trial, which says nothing against the upgrade */
export const tryUpgrade = (server: Server, trial: Trial, warn: (text: string) => void): Promise<Precheck[]> =>
  compareVersions(server, trial).catch((error: unknown) => {
    if (!(error instanceof TrialIncomplete)) throw error;
    warn(`Only known problems were looked for, and --rehearse can find others. ${error.message}`);
    return [];
  });

const compareVersions = async (server: Server, { method, old, fresh, credentials, signal }: Trial): Promise<Precheck[]> => {
  const databases: Database[] = [];
  await inEachDatabase(old, credentials.superuser, async (session) => void databases.push(...(await readDatabase(session))));
  const { roles, names, settings } = await withSession(old, credentials.superuser, (session) =>
    oneRow<Record<'roles' | 'names' | 'settings', string[]>>(session, SERVER),
  );
  const setup = (keepsVersions: boolean): TrialSetup => ({
    roles: roles.join(';'),
    databases: databases.map((each) => ({ name: each.name, script: scriptOf(each, keepsVersions) })),
  });
  const { failures, builtInNames } = await runTrial(server, fresh, setup(method === 'in-place'), signal);
  const suspects = failures.filter((each) => each.kind !== 'apply' && isTelling(each));
  const needsOld = suspects.length > 0 || (method === 'live' && databases.length > 0);
  const before = needsOld ? (await runTrial(server, ownSite(old, credentials), setup(true), signal)).failures : [];
  const known = new Set(before.map(subjectOf));
  const broken = suspects.filter((each) => each.kind === 'create' || !known.has(subjectOf(each)));
  // A made-up row may violate a constraint, but must not make it fail to find something.
  const unapplied = [...failures, ...before].filter((each) => each.kind === 'apply' && /^(?:42|3F)/.test(each.sqlState) && isTelling(each));
  const removed = names.filter((name) => !builtInNames.has(name));
  const outdated = databases.flatMap(({ name, routines }) => routines.flatMap((each) => removedNamesIn(each, removed)).map((text) => `${name}: ${text}`));
  const change = 'Change or drop them.';
  return [
    noneOf('definitions', 'red', 'Definitions that the new version rejects', describe(broken.filter(({ kind }) => kind === 'load')), change),
    noneOf('trial', 'amber', 'Statements that fail in the new version', describe(broken.filter(({ kind }) => kind !== 'load')), 'Change their objects.'),
    noneOf('removed-names', 'amber', 'Functions that name what the new version lacks', outdated, change),
    method === 'live'
      ? noneOf(
          'applying',
          'amber',
          'Tables and domains whose rows would stop replication',
          describe(unapplied),
          `It has no search path and no client's settings. ${SET_SEARCH_PATH}`,
        )
      : noneOf(
          'removed-settings',
          'red',
          'Settings of roles and databases that the new version lacks',
          settings.filter((name) => removed.includes(`${name}=`)),
          'Reset them.',
        ),
  ];
};

/** Missing rights, time and room are the trial's own. */
const isTelling = ({ sqlState, reason }: TrialFailure): boolean =>
  !/^(?:42501|53|57)/.test(sqlState) && !/^(?:permission denied|must be|only superuser)/.test(reason);
const subjectOf = ({ database, kind, object }: TrialFailure): string => `${database}: ${kind} ${object}`;
const describe = (failures: readonly TrialFailure[]): string[] => [...new Set(failures.map((each) => `${subjectOf(each)}: ${each.reason}`))];

const SERVER = `select array(select format('create role %I', rolname) from pg_roles where rolname !~ '^(pg_|postgres$|holdfast_trial$)') as roles,
  array(${BUILT_IN_NAMES}) as names, array(select distinct lower(split_part(unnest(setconfig), '=', 1)) from pg_db_role_setting) as settings`;

type Contents = {
  readonly name: string;
  readonly encoding: string;
  readonly schemas: readonly string[];
  /** The database's own, with a dot in their names. Functions may read them. */
  readonly settings: readonly string[];
  readonly extensions: readonly { readonly name: string; readonly schema: string; readonly version: string }[];
};
type Database = Contents & { readonly routines: readonly Routine[] };

const CONTENTS = `
  select datname as name, pg_encoding_to_char(encoding) as encoding,
    array(select quote_ident(nspname) from pg_namespace n
      where (${IS_USER_SCHEMA} or nspname = 'holdfast') and not ${belongsToExtension('pg_namespace', 'n.oid')}) as schemas,
    array(select entry from pg_db_role_setting, unnest(setconfig) as entry where setdatabase = d.oid and setrole = 0 and entry ~ '^[^=]*[.]') as settings,
    array(select json_build_object('name', extname, 'schema', extnamespace::regnamespace, 'version', extversion) from pg_extension order by oid) as extensions
  from pg_database d where datname = current_database() and (exists (select from ${RELATIONS}) or exists (select from ${FUNCTIONS}))`;

/** Nothing for a database without users' objects. */
const readDatabase = async (session: Session): Promise<Database[]> => {
  const [contents] = await session.query<Contents>(CONTENTS);
  return contents ? [{ ...contents, routines: await readRoutines(session) }] : [];
};

/** Without dblink and user mappings, no view or function reaches another server. */
const scriptOf = ({ encoding, schemas, settings, extensions }: Contents, keepsVersions: boolean): string =>
  [
    'drop database if exists trial with (force);',
    `create database trial template template0 owner holdfast_trial encoding ${quoteLiteral(encoding)};`,
    String.raw`\connect trial`,
    ...schemas.map((schema) => `create schema if not exists ${schema}; alter schema ${schema} owner to holdfast_trial;`),
    ...extensions.map(
      ({
        name,
        schema,
        version,
      }) => String.raw`select format('create extension if not exists %I schema %s %s cascade', ${quoteLiteral(name)}, ${quoteLiteral(schema)},
        (select format('version %L', version) from pg_available_extension_versions
         where ${keepsVersions} and (name, version) = (${quoteLiteral(name)}, ${quoteLiteral(version)}))) \gexec`,
    ),
    String.raw`select format('revoke all on function %s from public', oid::regprocedure) from pg_proc where probin ~ 'dblink'
      union all select format('grant usage on foreign data wrapper %I to public', fdwname) from pg_foreign_data_wrapper
      union all select format('grant usage on schema %I to public', nspname) from pg_namespace where oid >= 16384 \gexec`,
    `insert into pg_db_role_setting select oid, 'holdfast_trial'::regrole, ${textArray(settings)}
     from pg_database where datname = 'trial' and ${settings.length > 0};`,
  ].join('\n');
