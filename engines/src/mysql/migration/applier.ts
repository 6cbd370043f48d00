// Replication between the source and the target. The servers' own replication is not used: see engines/src/mysql/README.md.
import type { Side } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { readScript } from '@holdfast/infra/scripts';
import { applierOf, stateDatabaseOf } from './accounts.js';
import type { Servers } from './servers.js';

/** Name of the service, and of its folder in the machine's data directory. */
export const APPLIER = 'migration';
const FILES = {
  script: `${APPLIER}/apply.pl`,
  /** Names, commands and passwords. Each line is a key and its values in hexadecimal. */
  settings: `${APPLIER}/settings`,
  /** The side whose binary log is applied to the other. Nothing is applied while the file is absent. */
  writer: `${APPLIER}/writer`,
  /** The writer, and why the last attempt has failed. */
  problem: `${APPLIER}/problem`,
  /** The source's binary logs, until they are applied. */
  log: `${APPLIER}/log`,
} as const;
const STOP = { timeoutMs: 5_000, killAfterTimeout: true };

const SCRIPT = readScript(import.meta.url, 'scripts/apply.pl');

/** Starts the service, which applies nothing until it is given a writer. */
export const startApplier = async (servers: Servers, hasLowerCaseNames: boolean): Promise<void> => {
  const { job, machine, isMariadb } = servers;
  // The source ends an older connection with the same number.
  const readerId = `--${isMariadb ? 'stop-never-slave' : 'connection'}-server-id=${2 ** 30 + (Number.parseInt(job.id, 16) % 2 ** 30)}`;
  const settings = {
    databases: job.source.databases,
    excluded: job.source.excludedTables,
    state: [`${stateDatabaseOf(job)}.state`, `${stateDatabaseOf(job)}.prepared`],
    'lower-case-names': [hasLowerCaseNames ? '1' : '0'],
    reader: [...(await servers.towardsSource('binlog')), '--read-from-remote-server', '--raw', '--stop-never', readerId, `--result-file=${FILES.log}/`],
    'source-client': await servers.towardsSource('client'),
    'source-password': [job.source.password],
    'target-client': await servers.targetClient(applierOf(job)),
    'target-password': [job.reversePassword],
  };
  const lines = Object.entries(settings).map(([key, values]) => [key, ...values.map((value) => Buffer.from(value).toString('hex'))].join(' '));
  await machine.run({ argv: ['mkdir', '-p', '-m', '700', APPLIER], timeoutMs: STOP.timeoutMs });
  await machine.writeFile(FILES.settings, lines.join('\n'), { mode: 0o600 });
  await machine.writeFile(FILES.script, SCRIPT);
  await machine.ensureService({ name: APPLIER, argv: ['perl', FILES.script], stopSignal: 'SIGTERM' });
};

/** Removes the service and its folder, which holds the passwords. */
export const removeApplier = async (machine: Servers['machine']): Promise<void> => {
  if ((await machine.serviceStatus(APPLIER)).state !== 'absent') await machine.stopService(APPLIER, STOP);
  await machine.removeService(APPLIER);
  await machine.removePath(APPLIER);
};

export const readWriter = ({ machine }: Servers): Promise<string | undefined> => readIfThere(machine, FILES.writer);

export const setWriter = async ({ machine }: Servers, writer: Side | undefined): Promise<void> => {
  await machine.removePath(FILES.problem);
  await (writer === undefined ? machine.removePath(FILES.writer) : machine.writeFile(FILES.writer, writer));
};

/** Failures of connections, and errors of a server that is busy, stopping or starting. */
const PASSING = /does not answer|ended without a message|ERROR (2\d{3}|1040|1053|1205|1213|1317|1927)\b|connect|shutdown|killed|interrupted/i;

/** Why the writer's changes do not arrive. A final problem does not go away by itself. */
export const readProblem = async ({ machine }: Servers, writer: Side): Promise<{ text: string; isFinal: boolean } | undefined> => {
  const note = await readIfThere(machine, FILES.problem);
  if (!note?.startsWith(`${writer} `)) return undefined;
  const text = note.slice(writer.length).trim();
  if (!text.includes('is replicated:') && PASSING.test(text)) return { text: `${text} Replication resumes when both servers are reachable.`, isFinal: false };
  const otherwise = writer === 'source' ? 'cancel the migration and start it again' : 'finish the migration: it cannot be rolled back';
  return { text: `${text} Replication is retried every two seconds. If the cause cannot be removed, ${otherwise}.`, isFinal: true };
};
