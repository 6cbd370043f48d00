// The accounts and the defaults of queries. They are in a file, so that they hold from the first start and no SQL statement can change them.
import { createHash } from 'node:crypto';
import {
  passwordsOf,
  type ClientPasswords,
  type EngineCredentials,
  type EngineNode,
  type NodeSettings,
  type PasswordLogin,
  type ServerParameters,
} from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { accountsOf } from '../kit/accounts.js';
import { checkedParameters } from '../kit/checked-parameters.js';
import { BUFFER_PROFILE, OWN_PROFILE, SYSTEM_PROFILE } from './configuration.js';
import { FILES } from './layout.js';
import { PARAMETERS, QUERY_SETTINGS } from './spec/parameters.js';
import { CODES, failedWith, identifier, literal, Sql, sqlOn } from './sql.js';
import { writeXml, type Elements } from './xml.js';

interface Access {
  /** Of the passwords of clients' accounts. */
  readonly hashes?: Readonly<Record<string, readonly string[]>>;
  readonly parameters?: ServerParameters;
  readonly isReplicated?: boolean;
  /** Only Holdfast may write. */
  readonly isClosed?: boolean;
}

const ON_TABLES =
  'SHOW, SELECT, INSERT, ALTER TABLE, ALTER VIEW, CREATE TABLE, CREATE VIEW, DROP TABLE, DROP VIEW, UNDROP TABLE, TRUNCATE, OPTIMIZE, CHECK, dictGet, ' +
  'SYSTEM MERGES, SYSTEM VIEWS, SYSTEM FLUSH DISTRIBUTED, SYSTEM SYNC REPLICA';
const MERGE_TREES = ['', 'Replacing', 'Summing', 'Aggregating', 'Collapsing', 'VersionedCollapsing', 'Coalescing'].map((kind) => `${kind}MergeTree`);
const ENGINES = [
  ...MERGE_TREES,
  ...MERGE_TREES.map((name) => `Replicated${name}`),
  ...'Distributed Memory Null Merge Buffer Log TinyLog StripeLog Set Join'.split(' '),
];
const FOR_BOTH = ['CREATE TEMPORARY TABLE, REMOTE ON *.*', ...ENGINES.map((name) => `TABLE ENGINE ON ${name}`)];

/** Without files, programs, IMPERSONATE and SET DEFINER, by which it could act as the superuser. */
const FOR_ADMINISTRATOR = [
  ...FOR_BOTH,
  `${ON_TABLES}, CREATE DATABASE, DROP DATABASE, CREATE FUNCTION, DROP FUNCTION, KILL QUERY, SYSTEM RELOAD DICTIONARY, SYSTEM FLUSH LOGS ON *.*`,
  'CLUSTER, CREATE DICTIONARY, DROP DICTIONARY, S3, URL, KAFKA, MYSQL, POSTGRES, SHOW ACCESS, ROLE ADMIN ON *.*',
  ...['USER', 'ROLE'].map((kind) => `CREATE ${kind}, ALTER ${kind}, DROP ${kind} ON *.*`),
].map((grant) => `${grant} WITH GRANT OPTION`);

const forApplication = (database: string): string[] => [
  ...FOR_BOTH,
  `${ON_TABLES} ON ${identifier(database)}.*`,
  ...['parts', 'mutations', 'merges', 'replicas', 'clusters'].map((table) => `SELECT ON system.${table}`),
];

/** With these, a table's definition could name the node's files or another table's path in Keeper, and a mutation could read any table. */
const FIXED = [
  'merge_tree_disk',
  'dynamic_disk_allow_from_env',
  'dynamic_disk_allow_include',
  'dynamic_disk_allow_from_zk',
  'validate_mutation_query',
  'database_replicated_allow_replicated_engine_arguments',
  'database_replicated_allow_explicit_uuid',
];

const hashOf = ({ password }: Pick<PasswordLogin, 'password'>): string => createHash('sha256').update(password).digest('hex');

const userOf = (hashes: readonly string[], profile: string, grants: readonly string[]): Elements => {
  const methods = hashes.map((hash) => ({ password_sha256_hex: hash }));
  return {
    ...(methods.length === 1 ? methods[0] : { auth_methods: Object.fromEntries(methods.map((method, at) => [`password${at}`, method])) }),
    networks: { ip: '::/0' },
    profile,
    grants: { query: [...grants.map((grant) => `GRANT ${grant}`), ...(profile === OWN_PROFILE ? [] : ['REVOKE ALL ON system.zookeeper'])] },
  };
};

const usersOf = ({ hashes = {}, parameters = {}, isReplicated, isClosed }: Access, { superuser, application }: EngineCredentials): Elements => {
  const grantsOf = (user: string): string[] => (user === application.user ? forApplication(application.database) : FOR_ADMINISTRATOR);
  const ofSuperuser = passwordsOf(superuser).map((password) => hashOf({ password }));
  // Otherwise an insert is acknowledged before its shard, or a majority of the replicas, has it.
  const durable = { distributed_foreground_insert: 1, ...(isReplicated === true && { insert_quorum: 'auto' }) };
  return {
    profiles: {
      default: {
        ...durable,
        ...(isReplicated === true && { default_table_engine: 'ReplicatedMergeTree' }),
        ...Object.fromEntries(Object.entries(parameters).flatMap(([name, value]) => (value === null ? [] : [[name, value]]))),
        readonly: isClosed === true ? 2 : 0,
        constraints: Object.fromEntries(FIXED.map((name) => [name, { const: '' }])),
      },
      [OWN_PROFILE]: {
        ...Object.fromEntries(Object.keys(QUERY_SETTINGS).map((name) => [name, 0])),
        readonly: 0,
        show_table_uuid_in_table_create_query_if_not_nil: 1,
      },
      // Apart from OWN_PROFILE, with which a server flushes Buffer tables until its configuration names BUFFER_PROFILE.
      [SYSTEM_PROFILE]: { profile: OWN_PROFILE, ...durable },
      // A Buffer table's rows are acknowledged already. While a shard is down they must queue on the disk, or a stop would lose them.
      [BUFFER_PROFILE]: { profile: SYSTEM_PROFILE, distributed_foreground_insert: 0 },
    },
    users: {
      [superuser.user]: userOf(ofSuperuser, OWN_PROFILE, ['ALL ON *.* WITH GRANT OPTION']),
      ...Object.fromEntries(Object.entries(hashes).map(([user, own]) => [user, userOf(own, 'default', grantsOf(user))])),
    },
  };
};

const hashesIn = (credentials: EngineCredentials, kinds: readonly string[]): Access['hashes'] =>
  Object.fromEntries(accountsOf(credentials).flatMap(({ kind, name, logins }) => (kinds.includes(kind) ? [[name, logins.map(hashOf)]] : [])));

export const readAccess = async ({ machine }: EngineNode): Promise<Access> => JSON.parse((await readIfThere(machine, FILES.access)) ?? '{}') as Access;

/** Writes the files. An account that exists keeps its passwords, unless the change names it. */
export const changeAccess = async (node: EngineNode, credentials: EngineCredentials, change: Access): Promise<void> => {
  const before = await readAccess(node);
  const hashes = { ...hashesIn(credentials, ['application', 'administrator']), ...before.hashes, ...change.hashes };
  const access = { ...before, ...change, hashes, parameters: { ...before.parameters, ...checkedParameters(PARAMETERS, node, change.parameters ?? {}) } };
  await node.machine.writeFile(FILES.access, JSON.stringify(access), { mode: 0o600 });
  await writeXml(node, FILES.users, usersOf(access, credentials));
};

export const applyAccess = async (node: EngineNode, credentials: EngineCredentials, change: Access): Promise<void> => {
  await changeAccess(node, credentials, change);
  await sqlOn(node, { credentials }).reload();
};

/** Lets clients write again, from the server's next reload or start. */
export const reopen = async (node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  if ((await readAccess(node)).isClosed !== true) return;
  await node.machine.removePath(FILES.emptied);
  await changeAccess(node, credentials, { isClosed: false });
};

export const applySettings = (node: EngineNode, { parameters = {}, resetPasswords = [] }: NodeSettings, credentials: EngineCredentials): Promise<void> =>
  applyAccess(node, credentials, { parameters, hashes: { ...hashesIn(credentials, resetPasswords) } });

export const admits = async (node: EngineNode, login: PasswordLogin): Promise<boolean> => {
  try {
    await new Sql(node, login).run('SELECT 1');
    return true;
  } catch (error) {
    if (failedWith(error, CODES.wrongLogin)) return false;
    throw error;
  }
};

export const PASSWORDS: ClientPasswords = {
  areReplicated: false,
  set: (node, account, logins, credentials) => applyAccess(node, credentials, { hashes: { [account]: logins.map(hashOf) } }),
  compare: async (node, account, logins) => ({
    hasAll: (await Promise.all(logins.map((login) => admits(node, login)))).every(Boolean),
    hasOthers: ((await readAccess(node)).hashes?.[account] ?? []).some((hash) => !logins.map(hashOf).includes(hash)),
  }),
  // Each HTTP request logs in anew. No statement closes an idle connection of the native protocol.
  endSessions: async (node, account, credentials) => void (await sqlOn(node, { credentials }).run(`KILL QUERY WHERE user = ${literal(account)} ASYNC`)),
};
