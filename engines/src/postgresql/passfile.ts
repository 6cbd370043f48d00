import { passwordsOf, type EngineCredentials, type EngineNode, type PasswordLogin, type ServerAddress } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { renderPassfile } from './configuration.js';
import { withKeptSession } from './kept-session.js';
import { LAYOUT } from './layout.js';
import { storedVerifier, verifierMatches } from './users.js';

export const writePassfile = ({ machine }: EngineNode, replication: PasswordLogin): Promise<void> =>
  machine.writeFile(LAYOUT.passfile, renderPassfile(replication), { mode: 0o600 });

/** During a rotation of the passwords, gives the node the one that this server has: a failover may have lost the change. Otherwise does nothing. */
export const alignPassfile = async (node: EngineNode, server: ServerAddress, { superuser, replication }: EngineCredentials): Promise<void> => {
  if (replication.otherPassword === undefined) return;
  const verifier = await withKeptSession(server, superuser, (session) => storedVerifier(session, replication.user));
  const login = { ...replication, password: passwordsOf(replication).find((each) => verifierMatches(verifier ?? null, each)) ?? replication.password };
  if ((await readIfThere(node.machine, LAYOUT.passfile)) !== renderPassfile(login)) await writePassfile(node, login);
};
