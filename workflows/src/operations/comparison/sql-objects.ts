// Users and databases. What a document does not list is left alone, and only `absent: true` drops.
import { LOGINS, SHOWN_ACCOUNTS } from '@holdfast/domain';
import { createDatabase } from '../databases/create-database.js';
import { createUser } from '../databases/create-user.js';
import { dropDatabase } from '../databases/drop-database.js';
import { dropUser } from '../databases/drop-user.js';
import { sqlRefusal } from '../shared/sql-steps.js';
import type { ClusterDocument } from './document.js';
import { defined, refusedAt, wrong, type Aspect, type ClusterState, type Finding, type SqlObjects, type Step } from './findings.js';
import { changeSetting } from './setting-step.js';

/** Reports whether the servers must be asked for this document. */
export const listsSqlObjects = ({ users = [], databases = [] }: ClusterDocument): boolean => users.length + databases.length > 0;

const objectsOf = ({ sql }: ClusterState): SqlObjects | undefined => (sql === undefined || 'problem' in sql ? undefined : sql);

const byName = <T extends { readonly name: string }>(list: readonly T[]): ReadonlyMap<string, T> => new Map(list.map((each) => [each.name, each]));

const leaving =
  (sql: SqlObjects): Step['after'] =>
  (state) => ({ ...state, sql });

export const createdObjects: Aspect = function* (wanted, state) {
  if (!listsSqlObjects(wanted)) return;
  const { users = [], databases = [] } = wanted;
  const field = users.length > 0 ? 'users' : 'databases';
  const ofEngine = sqlRefusal(state.cluster, 'database', LOGINS.application.database, false);
  if (ofEngine !== undefined) return yield refusedAt(field, ofEngine);
  if (state.sql === undefined) throw new Error(`The users and databases of ${wanted.name} were not read.`);
  if ('problem' in state.sql) return yield { refusal: { field, ...state.sql.problem }, isFinal: false };
  const { sql } = state;
  const [presentUsers, presentDatabases] = [byName(sql.users), byName(sql.databases)];
  for (const [at, { name, absent }] of users.entries()) {
    if (absent === true || presentUsers.has(name)) continue;
    const call = { operation: createUser, input: { user: name } };
    const after = leaving({ ...sql, users: [...sql.users, { name, isProtected: false }] });
    yield { step: { key: `user:${name}`, field: `users.${at}.name`, summary: `Create the user ${name}.`, call, after } };
  }
  const absentUsers = byName(users.filter(({ absent }) => absent === true));
  for (const [at, { name, owner, absent }] of databases.entries()) {
    if (absent === true) continue;
    const [present, ownerField] = [presentDatabases.get(name), `databases.${at}.owner`];
    if (owner !== undefined && absentUsers.has(owner)) {
      yield wrong(ownerField, 'contradicting-fields', `The owner ${owner} of ${name} is listed as absent. Choose another owner, or keep the user.`);
    } else if (present !== undefined) {
      // MySQL and MariaDB have no owners to compare.
      if (owner === undefined || (present.owner ?? owner) === owner) continue;
      const advice = 'Correct the document, or change the owner in SQL.';
      yield wrong(ownerField, 'cannot-change', `The database ${name} belongs to ${present.owner}, and Holdfast cannot give it to ${owner}. ${advice}`);
    } else if (owner !== undefined && !presentUsers.has(owner) && !SHOWN_ACCOUNTS.includes(owner)) {
      yield wrong(ownerField, 'unknown-user', `Cluster ${wanted.name} has no user ${owner}. List it under users, or choose another owner.`);
    } else {
      const call = { operation: createDatabase, input: defined({ database: name, owner }) };
      const after = leaving({ ...sql, databases: [...sql.databases, { name, owner, isProtected: false }] });
      yield { step: { key: `database:${name}`, field: `databases.${at}.name`, summary: `Create the database ${name}.`, call, after } };
    }
  }
};

/** Reports whether a database is still to be dropped, which termination protection would refuse. */
export const dropsDatabase = ({ databases = [] }: ClusterDocument, state: ClusterState): boolean => {
  const absent = byName(databases.filter((database) => database.absent === true));
  return objectsOf(state)?.databases.some(({ name }) => absent.has(name)) === true;
};

export const protectionOffForDrops: Aspect = (wanted, state, { now }) =>
  wanted.terminationProtection === false && dropsDatabase(wanted, state) ? changeSetting('terminationProtection', false, state.cluster, now) : [];

export const droppedObjects: Aspect = function* ({ users = [], databases = [] }, state) {
  const sql = objectsOf(state);
  if (sql === undefined) return;
  const [presentUsers, presentDatabases] = [byName(sql.users), byName(sql.databases)];
  const byOwner = new Map(sql.databases.toReversed().map((database) => [database.owner, database]));
  for (const [at, { name, absent }] of databases.entries()) {
    const present = absent === true ? presentDatabases.get(name) : undefined;
    if (present === undefined) continue;
    const field = `databases.${at}.absent`;
    const call = { operation: dropDatabase, input: { database: name } };
    const after = leaving({ ...sql, databases: sql.databases.filter((database) => database !== present) });
    const destroys = `the database ${name} with all its data`;
    yield present.isProtected
      ? kept(field, 'database', name)
      : { step: { key: `drop-database:${name}`, field, summary: `Drop the database ${name}.`, call, destroys, after } };
  }
  for (const [at, { name, absent }] of users.entries()) {
    const present = absent === true ? presentUsers.get(name) : undefined;
    if (present === undefined) continue;
    const field = `users.${at}.absent`;
    const owned = byOwner.get(name);
    if (present.isProtected) yield kept(field, 'user', name);
    else if (owned !== undefined) {
      const detail = `The user ${name} owns the database ${owned.name}, and so cannot be dropped. Drop that database too, or change its owner in SQL.`;
      yield { refusal: { field, code: 'user-owns-database', detail }, isFinal: false };
    } else {
      const call = { operation: dropUser, input: { user: name } };
      const after = leaving({ ...sql, users: sql.users.filter((user) => user !== present) });
      yield { step: { key: `drop-user:${name}`, field, summary: `Drop the user ${name}.`, call, destroys: `the user ${name} with its privileges`, after } };
    }
  }
};

const kept = (field: string, what: 'user' | 'database', name: string): Finding =>
  wrong(field, `protected-${what}`, `The ${what} ${name} belongs to the server or to Holdfast, and cannot be dropped. Remove it from the document.`);
