import assert from 'node:assert/strict';
import { logsIn, passwordsOf, type EngineCredentials, type InternalPasswords, type PasswordLogin, type Routing, type ServerAddress } from '@holdfast/domain';
import { WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';
import { isStreaming } from './replication.js';

/** The passwords of the superuser and of the health check on the servers that a rotation has reached. The others admit any. */
const kept = new WeakMap<Server, { readonly passwords: readonly string[]; readonly check: string | undefined; readonly areReplicated: boolean }>();

/** Where replication carries the password, a replica gets it only when it is asked, so that a failover can lose the change. */
export const passwordsOn = (server: Server): readonly string[] | undefined => {
  const upstream = server.upstream !== undefined && isStreaming(server) ? kept.get(server.upstream) : undefined;
  if (upstream?.areReplicated === true) kept.set(server, upstream);
  return kept.get(server)?.passwords;
};

/** Whether an endpoint's check can log in to the server. */
export const admitsCheck = (server: Server, { check }: Routing): boolean => {
  const own = kept.get(server)?.check;
  return own === undefined || !logsIn(check) || [check.password, check.otherPassword].includes(own);
};

const admits = (server: Server, login: PasswordLogin): boolean => passwordsOn(server)?.some((each) => passwordsOf(login).includes(each)) ?? true;

/** Throws as a server does that refuses Holdfast. */
export const requireAdmitted = (server: Server, login: PasswordLogin): Server => {
  if (!admits(server, login)) throw new WrongNodeState(server.name, 'it refuses the password.');
  return server;
};

/** @param hasTwo whether an account can have two passwords. Otherwise it has one, which is replicated. */
export const internalPasswords = (world: World, hasTwo: boolean): InternalPasswords => {
  const logIn = (node: ServerAddress, login: PasswordLogin): Server => requireAdmitted(world.connect(node), login);
  const keep = (server: Server, passwords: readonly string[], { checkPassword: check }: EngineCredentials): void => {
    kept.set(server, { passwords, check, areReplicated: !hasTwo });
    const routings = [...world.hosts.values()].flatMap(({ request, routing }) => (request.clusterId === server.host.request.clusterId && routing) || []);
    assert.ok(routings.length === 0 || routings.some((routing) => admitsCheck(server, routing)), 'No endpoint has this password of the health check.');
  };
  const accept: InternalPasswords['accept'] = async (node, credentials) => {
    world.manage(node);
    keep(logIn(node, credentials.superuser), passwordsOf(credentials.superuser), credentials);
  };
  return {
    admits: async (node, login) => admits(world.connect(node), login),
    ...(hasTwo && { accept }),
    use: async (node, credentials) => {
      const server = logIn(node, credentials.superuser);
      if (!hasTwo && server.role === 'primary') keep(server, [credentials.superuser.password], credentials);
      world.manage(node);
    },
    retirePoolPassword: async (primary, _, { superuser }) => void logIn(primary, superuser),
  };
};
