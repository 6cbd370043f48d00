// The folder in which one piece of a backup is written or unpacked.
import type { BackupJob, EngineNode } from '@holdfast/domain';
import { WORKSPACE } from '../../kit/backup-workspace.js';
import { pathOn } from '../layout.js';
import { TOOL_MS } from '../server.js';
import { literal, sqlOn } from '../sql.js';

export const PIECE = `${WORKSPACE}/piece`;
const CONTENTS = `${PIECE}/contents.json`;
const QUERY_ID = 'holdfast-backup';

export type Caller = Pick<BackupJob, 'credentials' | 'signal'>;

/** What BACKUP writes to, and RESTORE reads from. */
export const placeOf = (node: EngineNode, name: 'tables' | 'access' | 'rows'): string => `File(${literal(pathOn(node, `${PIECE}/${name}/`))})`;

export const emptyFolder = async ({ machine }: EngineNode): Promise<void> => {
  await machine.removePath(PIECE);
  await machine.run({ argv: ['mkdir', '-p', '-m', '700', WORKSPACE, PIECE], timeoutMs: TOOL_MS });
};

/** Also ends the statement of a killed attempt. */
export const takeFolder = async (node: EngineNode, caller: Caller): Promise<void> => {
  await sqlOn(node, caller).end(QUERY_ID);
  await emptyFolder(node);
};

export const runAll = async (node: EngineNode, caller: Caller, statements: readonly string[]): Promise<void> => {
  for (const statement of statements) await sqlOn(node, caller).runLong(QUERY_ID, statement, caller.signal);
};

export const writeContents = ({ machine }: EngineNode, contents: object): Promise<void> =>
  machine.writeFile(CONTENTS, JSON.stringify(contents), { mode: 0o600 });

export const readContents = async <Contents>({ machine }: EngineNode): Promise<Contents> => JSON.parse(await machine.readFile(CONTENTS)) as Contents;
