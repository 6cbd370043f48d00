// A copy of the old primary's files on its own disk. Only the old version can make it consistent, and the new machines lack that version.
import { type EngineNode, MigrationRefused, type UpgradeCall } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';
import { escape } from 'mysql2';
import { ENDED_BY_GUARD, execJob, type JobCommand, removeJob, requireSuccess } from '@holdfast/infra/node-jobs';
import { STALL_MS } from '@holdfast/infra/waiting';
import { renderClientOptions } from '../backups/archiver.js';
import { CLONE, END_CLONE } from '../backups/take.js';
import { pathOn } from '../layout.js';
import { backupCommand, notedPosition } from '../mariadb-copy.js';
import type { Server } from '../server.js';
import { settlingCommand } from './convert.js';

/** Also the name of its job. */
const FOLDER = 'upgrade-snapshot';
export const SNAPSHOT = `${FOLDER}/data`;
const FREE_KIB_MIN = 512 * 1024;

/** Arguments: mbstream, and the command of mariadb-backup. */
const BACK_UP = `set -o pipefail
mkdir -m 700 ${SNAPSHOT} && "\${@:2}" | "$1" -x -C ${SNAPSHOT} && "$2" --no-defaults --prepare --target-dir="$PWD/${SNAPSHOT}"`;

const END_AND_REMOVE = '[ ! -e "$2/client" ] || sh -c "$1" sh "$(cat "$2/client")" "$2/client.cnf" "$2"; rm -rf "$2"';
const DISCARD = ['sh', '-c', END_AND_REMOVE, 'sh', END_CLONE, FOLDER] as const;
const GUARD = `[ "$(df -Pk . | awk 'NR == 2 { print $4 }')" -lt ${FREE_KIB_MIN} ] || exit; ${quoteForShell(DISCARD)}; true`;

export const removeSnapshot = async ({ machine }: EngineNode): Promise<void> => {
  await removeJob(machine, FOLDER);
  await machine.run({ argv: DISCARD, timeoutMs: STALL_MS });
};

/** Makes the snapshot, unless an earlier call has. Returns the `seed` of a server that starts on it. */
export const takeSnapshot = async (server: Server, { id, credentials, signal }: UpgradeCall, node: EngineNode, onLook: () => void): Promise<string> => {
  const [{ machine }, { dialect }] = [node, server];
  const begin = async (): Promise<JobCommand> => {
    await machine.run({ argv: DISCARD, timeoutMs: STALL_MS });
    await machine.run({ argv: ['mkdir', '-m', '700', FOLDER, `${FOLDER}/scratch`], timeoutMs: STALL_MS });
    await machine.writeFile(`${FOLDER}/client.cnf`, renderClientOptions(dialect, credentials), { mode: 0o600 });
    const client = await server.program(node, dialect.clientProgram);
    await machine.writeFile(`${FOLDER}/client`, client);
    const copy =
      dialect.software === 'mysql'
        ? ['sh', '-c', CLONE, 'sh', client, `${FOLDER}/client.cnf`, SNAPSHOT, `CLONE LOCAL DATA DIRECTORY = ${escape(pathOn(node, SNAPSHOT))}`, 'wait']
        : ['bash', '-c', BACK_UP, 'bash', await server.program(node, 'mbstream'), ...(await backupCommand({ server, upstream: node, credentials }, FOLDER))];
    const settle = await settlingCommand(server, node, credentials, { folder: SNAPSHOT });
    return { ...settle, argv: ['bash', '-c', '"${@:2:$1}" && "${@:$1+2}"', 'bash', String(copy.length), ...copy, ...settle.argv], guard: GUARD };
  };
  const result = await execJob(machine, { name: FOLDER, key: id, begin }, { signal, onLook });
  if (result.exitCode !== 0) await removeSnapshot(node);
  if (result.exitCode === ENDED_BY_GUARD) {
    throw new MigrationRefused(`The snapshot of ${node.name} was removed, because its disk was nearly full. Enlarge the disk, and upgrade again.`);
  }
  requireSuccess(machine, ['snapshot', `of ${node.name}`], result);
  return dialect.software === 'mysql' ? '' : notedPosition(node, SNAPSHOT);
};
