// Valkey, Redis and KeyDB. Users, functions and settings belong to each node.
import { createClient, ErrorReply } from '@redis/client';
import { readEach, tryLogins, type EngineInventory, type Entry, type Login } from './inventory.js';
import { openSettings } from './parameters.js';
import { ANSWER_MS, newLogin, takesWrites, type Account, type Server, type Servers } from './servers.js';

type Ask = <Reply>(...command: string[]) => Promise<Reply>;

const DERIVED_SETTINGS = /^(maxmemory|repl-backlog-size|client-output-buffer-limit|maxclients|set-max-listpack-.*)$/;
/** Passwords' hashes, and defaults that only some versions print. */
const OMITTED_RULES = /^(#.*|alldbs|sanitize-payload|resetchannels)$/;

const LIBRARY = `#!lua name=inv
redis.register_function('inv_count', function(keys) return redis.call('INCR', keys[1]) end)
redis.register_function{function_name='inv_peek', callback=function(keys) return redis.call('GET', keys[1]) end, flags={'no-writes'}}`;

export const connected = async <T>({ host, port, isEncrypted }: Server, { user, password }: Account, work: (ask: Ask) => Promise<T>): Promise<T> => {
  const plain = { host, port, connectTimeout: ANSWER_MS, socketTimeout: ANSWER_MS, reconnectStrategy: false } as const;
  const client = createClient({ RESP: 2, disableClientInfo: true, socket: isEncrypted ? { ...plain, tls: true, rejectUnauthorized: false } : plain });
  client.on('error', () => undefined); // The command reports it.
  try {
    await client.connect();
    await client.sendCommand(['AUTH', user, password]);
    return await work((...command) => client.sendCommand(command));
  } finally {
    if (client.isOpen) client.destroy();
  }
};

const hasFunctions = ({ cluster }: Servers): boolean => cluster.engine !== 'keydb';

const reader = newLogin('inv_reader');

/** Only a node's terminal, which is the superuser, can create users. */
const createUsers = async ({ all, superuser }: Servers): Promise<void> => {
  for (const server of all) {
    await connected(server, superuser, async (ask) => {
      await ask('ACL', 'SETUSER', reader.user, 'on', `>${reader.password}`, '~inv:*', 'resetchannels', '&news:*', '+get', '+subscribe');
      await ask('ACL', 'SETUSER', 'inv_disabled', 'off', '~*', '+ping');
      await ask('ACL', 'SAVE');
    });
  }
};

const furnish = async (servers: Servers): Promise<Login[]> => {
  const application = await servers.credentials('application');
  for (const server of servers.all) {
    if (hasFunctions(servers) && takesWrites(server)) await connected(server, application, (ask) => ask('FUNCTION', 'LOAD', LIBRARY));
  }
  await createUsers(servers);
  return [reader];
};

const pairsOf = (reply: readonly string[]): Entry[] => reply.flatMap((name, index) => (index % 2 === 0 ? [[name, reply[index + 1] ?? ''] as const] : []));

const readUsers = async (ask: Ask): Promise<Entry[]> =>
  (await ask<string[]>('ACL', 'LIST')).flatMap((line): Entry[] => {
    const [, name = '', state = '', ...rules] = line.split(' ').filter((word) => !OMITTED_RULES.test(word));
    if (name.startsWith('holdfast')) return [];
    // The order in which the rules are printed depends on the version.
    return [
      [`account/${name}/state`, state],
      [`right/${name}`, rules.sort().join(' ')],
    ];
  });

const readLibraries = async (ask: Ask): Promise<Entry[]> =>
  (await ask<string[][]>('FUNCTION', 'LIST', 'WITHCODE'))
    .map((reply) => Object.fromEntries(pairsOf(reply)))
    .map((library) => [`definition/library/${library['library_name']}`, String(library['library_code'])]);

const isRefusal = (error: unknown): boolean => error instanceof ErrorReply && error.message.startsWith('WRONGPASS');

const read = (servers: Servers, logins: readonly Login[]): Promise<Entry[]> =>
  readEach(servers.all, (server) =>
    connected(server, servers.superuser, async (ask) => [
      ...(await readUsers(ask)),
      ...(hasFunctions(servers) ? await readLibraries(ask) : []),
      ...openSettings(servers.cluster, pairsOf(await ask('CONFIG', 'GET', '*')), DERIVED_SETTINGS),
      ...(await tryLogins(logins, (login) => connected(server, login, () => Promise.resolve()), isRefusal)),
    ]),
  );

export const REDIS: EngineInventory = { furnish, read };
