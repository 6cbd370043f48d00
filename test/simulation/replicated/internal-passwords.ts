import { passwordsOf, type InternalPasswords, type PasswordLogin, type ServerAddress } from '@holdfast/domain';
import { WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import type { Server } from '../world/server.js';
import type { World } from '../world/world.js';
import { isStreaming } from './replication.js';

/** The superuser's passwords on the servers that a rotation has reached. The others admit any. */
const kept = new WeakMap<Server, { readonly passwords: readonly string[]; readonly areReplicated: boolean }>();

/** Where replication carries the password, a replica gets it only when it is asked, so that a failover can lose the change. */
export const passwordsOn = (server: Server): readonly string[] | undefined => {
  const upstream = server.upstream !== undefined && isStreaming(server) ? kept.get(server.upstream) : undefined;
  if (upstream?.areReplicated === true) kept.set(server, upstream);
  return kept.get(server)?.passwords;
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
  const accept: InternalPasswords['accept'] = async (node, { superuser }) => {
    world.manage(node);
    kept.set(logIn(node, superuser), { passwords: passwordsOf(superuser), areReplicated: false });
  };
  return {
    admits: async (node, login) => admits(world.connect(node), login),
    ...(hasTwo && { accept }),
    use: async (node, { superuser }) => {
      const server = logIn(node, superuser);
      if (!hasTwo && server.role === 'primary') kept.set(server, { passwords: [superuser.password], areReplicated: true });
      world.manage(node);
    },
    retirePoolPassword: async (primary, _, { superuser }) => void logIn(primary, superuser),
  };
};
