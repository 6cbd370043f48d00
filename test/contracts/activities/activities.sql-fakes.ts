import type { SqlAdministration, SqlChange } from '@holdfast/domain';
import type { Scene } from './activities.harness.js';
import type { Call } from './activities.stages.js';

const notAsked = (): never => {
  throw new Error('Only the worker reads databases, users and queries, and no activity.');
};

/** Keeps the password of each user. test/e2e/databases.e2e.test.ts has the real drivers. */
export const fakeSql = (): SqlAdministration => {
  const users = new Map<string, string>();
  return {
    ...{ databases: notAsked, users: notAsked, queries: notAsked, statements: notAsked, cancel: notAsked, runStatement: notAsked },
    check: async () => undefined,
    endSessions: async () => undefined,
    apply: async (_, { name }, password) => {
      const given = await password();
      if ((users.get(name) ?? given) !== given) throw new Error('A repeated call has another password.');
      users.set(name, given);
    },
    hasPassword: async (_, name, password) => users.get(name) === password,
    withdraw: async (_, { name }) => void users.delete(name),
  };
};

const CHANGE: SqlChange = { action: 'create user', name: 'reports' };

const withUser = async (scene: Scene): Promise<void> => {
  await scene.serving();
  await scene.run((a, c) => a.applySqlChange(c, CHANGE));
};

export const SQL_ACTIVITIES = [
  ['checkSqlChange', withUser, ((a, c) => a.checkSqlChange(c, CHANGE)) satisfies Call, []],
  ['applySqlChange', withUser, ((a, c) => a.applySqlChange(c, CHANGE)) satisfies Call, []],
  ['withdrawSqlChange', withUser, ((a, c) => a.withdrawSqlChange(c, CHANGE)) satisfies Call, []],
  ['publishUserPassword', withUser, ((a, c) => a.publishUserPassword(c, CHANGE.name)) satisfies Call, []],
  ['endUserSessions', withUser, ((a, c) => a.endUserSessions(c, CHANGE.name)) satisfies Call, []],
] as const;
