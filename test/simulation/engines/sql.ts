import { SqlChangeRefused, type NamePage, type ServerAddress, type SqlAdministration, type SqlChange } from '@holdfast/domain';
import type { World } from '../world/world.js';
import { commit, dataAt } from './catalogue.js';

/** The value is the owner. */
export const DATABASE = 'database/';
/** The value is the password. */
export const USER = 'user/';

const keyOf = ({ action, name }: SqlChange): string => (action.endsWith('database') ? DATABASE : USER) + name;
const creates = ({ action }: SqlChange): boolean => action.startsWith('create');

/** Databases and users, as entries of the log. The client's statements take no time, so none is ever listed. */
export const sqlAdministration = (world: World): SqlAdministration => {
  const names = (server: ServerAddress, prefix: string, { after = '', search = '', limit }: NamePage): string[] =>
    dataAt(world, server)
      .keys(prefix)
      .map((key) => key.slice(prefix.length))
      .filter((name) => name > after && name.includes(search))
      .sort()
      .slice(0, limit);
  const valueOf = async (change: SqlChange, password: () => Promise<string>): Promise<string | undefined> => {
    if (change.action === 'create database') return change.owner;
    return change.action.startsWith('drop') ? undefined : password();
  };
  return {
    databases: async (server, _, page) => names(server, DATABASE, page).map((name) => ({ name, encoding: 'UTF8', isProtected: false })),
    users: async (server, _, page) => names(server, USER, page).map((name) => ({ name, isProtected: false })),
    queries: async () => [],
    runStatement: () => Promise.reject(new Error('Simulated servers run no SQL.')),
    statements: async () => ({ items: [] }),
    cancel: async () => false,
    endSessions: async (server) => void world.connect(server),
    hasPassword: async ({ server }, user, password) => dataAt(world, server).get(USER + user) === password,

    async check({ server }, change) {
      const exists = dataAt(world, server).get(keyOf(change)) !== undefined;
      if (exists && creates(change)) throw new SqlChangeRefused('name-in-use', `${change.name} already exists.`);
      if (!exists && !creates(change)) throw new SqlChangeRefused('unknown-name', `${change.name} does not exist.`);
    },

    async apply({ server }, change, password) {
      const value = await valueOf(change, password);
      if (creates(change) && dataAt(world, server).get(keyOf(change)) !== undefined) return;
      await commit(world, world.connect(server), { [keyOf(change)]: value });
    },

    async withdraw({ server }, change, password) {
      const value = await valueOf(change, password);
      if (creates(change) && dataAt(world, server).get(keyOf(change)) === value) await commit(world, world.connect(server), { [keyOf(change)]: undefined });
    },
  };
};
