import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { WrongNodeState } from '../../engine-support/node-errors.js';
import { LAYOUT, majorOf, pathOn } from './layout.js';
import { isInRecovery, type Server, TOOL_TIMEOUT_MS } from './server.js';
import { prepareForUsers } from './settings.js';
import { withSession } from './sql.js';
import { scramVerifier } from './users.js';

const INITDB_TIMEOUT_MS = 5 * 60_000;
/** From this major on PostgreSQL brings a UTF-8 locale of its own, the same on every operating system. */
const BUILTIN_LOCALE_SINCE = 17;

/** Makes a node the first of a cluster: data directory, configuration, server, roles and the application's database. */
export const startAsPrimary = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  await initialise(server, node, credentials);
  await server.writeConfiguration(node, credentials);
  await server.start(node, credentials);
  await withSession(node, credentials.superuser, async (session) => {
    if (await isInRecovery(session)) throw new WrongNodeState(node.name, 'it is a replica; it becomes a primary only by promotion.');
  });
  await prepareForUsers(server, node, credentials);
};

/** An existing data directory is complete: it is built under a temporary name, and leftovers of an interrupted attempt are removed. */
const initialise = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { machine } = node;
  if (await machine.fileExists(LAYOUT.data)) return;
  await machine.removePath(LAYOUT.unfinished);
  // initdb takes a verifier in place of a password, so not even this short-lived file holds the password.
  await machine.writeFile(LAYOUT.initialPassword, `${scramVerifier(credentials.superuser.password)}\n`, { mode: 0o600 });
  try {
    await machine.run({
      argv: [
        await server.program(node, 'initdb'),
        ...['-D', pathOn(node, LAYOUT.unfinished)],
        ...['--username', credentials.superuser.user],
        `--pwfile=${pathOn(node, LAYOUT.initialPassword)}`,
        ...['--auth', 'scram-sha-256', '--encoding', 'UTF8', '--data-checksums', '--no-instructions'],
        ...(await localeOptions(node)),
      ],
      timeoutMs: INITDB_TIMEOUT_MS,
    });
  } finally {
    await machine.removePath(LAYOUT.initialPassword);
  }
  await renameDirectory(node, LAYOUT.unfinished, LAYOUT.data);
};

/** UTF-8 with code point order everywhere: an index built on one machine is right on another. */
const localeOptions = async (node: EngineNode): Promise<string[]> => {
  if (majorOf(node.engineVersion) >= BUILTIN_LOCALE_SINCE) {
    return ['--locale-provider=builtin', '--builtin-locale=C.UTF-8', '--locale=C'];
  }
  const { stdout } = await node.machine.exec({ argv: ['locale', '-a'], timeoutMs: TOOL_TIMEOUT_MS });
  const name = stdout.split('\n').find((line) => /^C\.utf-?8$/i.test(line.trim()));
  return [`--locale=${name?.trim() ?? 'C'}`];
};

/** Renames atomically, so that a directory under its final name is always complete. */
export const renameDirectory = async (node: EngineNode, from: string, to: string): Promise<void> => {
  await node.machine.run({ argv: ['mv', '-T', pathOn(node, from), pathOn(node, to)], timeoutMs: TOOL_TIMEOUT_MS });
};
