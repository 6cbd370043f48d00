import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { HOUR_MS, messageOf } from '@holdfast/domain';
import { readConfiguration, refuseWhileRecovering } from '@holdfast/infra/configuration';
import { MEMBER_PROGRAMS, readMember } from '@holdfast/infra/member';
import { findSoftware, runProgram } from '@holdfast/infra/toolchain';
import { InvalidArgumentError, Option, type Command } from 'commander';
import type { CliContext } from '../context.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { millisecondsOf, showDuration } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';
import { lacksChanges, notePosition, recordBackup, surplusOf } from './own-backup-changes.js';
import { becomeOwnerOfHome } from '../stack/home-owner.js';
import { runAlone } from '../stack/processes.js';
import { scheduleFile, stackPlaces, withStorage, type StackPlaces } from '../stack/stack-places.js';
import { hasOnlyMembers } from './only-members.js';
import { reportOwnBackups } from './own-backup-alert.js';
import { digestsOf, MANIFEST_FILE, signManifest, type Digests } from './own-backup-signature.js';

/** Describes a backup, which is an age-encrypted tar archive of manifest.json, its signature, and `files`. */
export interface Manifest {
  readonly format: number;
  readonly takenAt: string;
  readonly installation: string;
  /** Above every transaction number in the dump. */
  readonly nextTransaction: string;
  /** event-store.dump, keys/ and worker-host, and in format 2 facts.jsonl. Earlier releases did not list them. */
  readonly files?: Digests;
}

interface Target {
  readonly to: string;
  readonly recipient: string;
}

export interface Schedule extends Target {
  readonly everyMs: number;
  readonly keep: number;
}

/** Format 2 is written when the facts are not in Holdfast's database. */
export const FORMATS = { together: 1, apart: 2 };
export const FACTS_FILE = 'facts.jsonl';
const RETRY_MS = 60_000;
/** How long a backup may be overdue before the schedule counts as failing. */
const LATE_MS = 10 * 60_000;

export const addOwnBackupCommands = (noun: Command, running: Running): void => {
  addLeaf(noun, running, backupCommand);
  addLeaf(noun, running, scheduleCommand);
  addLeaf(noun, running, unscheduleCommand);
};

const targetOptions = (): Option[] => [
  new Option('--to <folder>', 'an existing folder that survives the loss of this host').argParser((folder) => resolve(folder)).makeOptionMandatory(),
  new Option('--recipient <key>', 'the public key to encrypt to, from age-keygen').makeOptionMandatory(),
];

export const countOf = (text: string): number => {
  if (!/^[1-9]\d{0,5}$/.test(text)) throw new InvalidArgumentError('Expected a whole number of at least 1.');
  return Number(text);
};

const backupCommand: Leaf<Target> = {
  usage: 'backup',
  summary: 'Write the event store and the keys into one encrypted file',
  examples: ['./holdfast control-plane backup --to /mnt/backups --recipient age1…'],
  options: targetOptions(),
  run: async (context, _args, target) => {
    const file = await backUp(ownPlaces(context), target, 'manual');
    context.document({ file });
    context.print(`${file}\n`);
  },
};

const scheduleCommand: Leaf<Target & { every: number; keep: number }> = {
  usage: 'schedule',
  summary: 'Take a backup now, and then at an interval',
  examples: ['./holdfast control-plane schedule --to /mnt/backups --recipient age1… --every 15m --keep 96'],
  options: [
    ...targetOptions(),
    new Option('--every <duration>', 'the interval').argParser(millisecondsOf).default(HOUR_MS, '1h'),
    new Option('--keep <count>', 'how many scheduled backups are kept').argParser(countOf).default(48),
  ],
  run: async (context, _args, { to, recipient, every: everyMs, keep }) => {
    refuseOnMember(context.env);
    if (everyMs === 0) throw refused('malformed-command', '--every must be above 0. To remove the schedule: ./holdfast control-plane unschedule');
    const places = ownPlaces(context);
    const schedule: Schedule = { to, recipient, everyMs, keep };
    const file = await backUp(places, schedule, 'scheduled');
    writeFileSync(`${scheduleFile(places)}.new`, JSON.stringify(schedule), { flush: true });
    renameSync(`${scheduleFile(places)}.new`, scheduleFile(places));
    rmSync(failureFile(places), { force: true });
    context.document({ file, ...schedule });
    context.print(`${file}\nA backup is taken every ${showDuration(everyMs)}, and ${keep} are kept. A failure raises an alert.\n`);
  },
};

const unscheduleCommand: Leaf<object> = {
  usage: 'unschedule',
  summary: 'Remove the schedule; its backups are kept',
  examples: ['./holdfast control-plane unschedule'],
  run: async (context) => {
    refuseOnMember(context.env);
    const places = ownPlaces(context);
    rmSync(scheduleFile(places), { force: true });
    becomeOwnerOfHome(places);
    await reportOwnBackups(places).catch((error: unknown) => context.say(`An alert on failed backups stays until you repeat this: ${messageOf(error)}`));
    context.document({ scheduled: false });
    context.print('The control plane is no longer backed up.\n');
  },
};

export const refused = (code: string, detail: string): CliFailure => new CliFailure(EXIT.refused, { title: 'The command is refused', code, detail });

/** The value is not shown: it may be the private key. */
export const requireRecipient = (recipient: string): void => {
  if (!/^age1[a-z0-9]+$/.test(recipient)) throw refused('invalid-recipient', 'The recipient must be a public key, age1…, as age-keygen prints it.');
};

/** A schedule on one member would end when another becomes active. */
const refuseOnMember = (env: NodeJS.ProcessEnv): void => {
  if (readMember(env) !== undefined) throw refused('schedule-is-shared', 'All members have one schedule. See: ./holdfast control-plane configure --help');
};

/** Throws CliFailure on a computer that only manages members, whose backups these commands do not reach. */
const ownPlaces = ({ env, repository }: CliContext): StackPlaces => {
  const places = stackPlaces(env, repository);
  if (!hasOnlyMembers(env, places.home)) return places;
  throw refused(
    'backups-on-members',
    `There is no installation in ${places.home}, and Holdfast on three servers takes its own backups. ` +
      'To change their schedule, see: ./holdfast control-plane configure --help. To copy the newest: ./holdfast control-plane download --to FOLDER',
  );
};

type Origin = 'manual' | 'scheduled';

const prefixOf = ({ configuration }: StackPlaces, origin: Origin): string => `holdfast-${configuration.installation}-${origin}-`;

const OF_HOME = ['keys', 'worker-host'];
const PACK = 'umask 077; tar -c --dereference --no-recursion "${@:3}" | age --recipient "$1" > "$2" && sync -d "$2"';

/** Returns the file, which gets its name only when it is complete and on the disk. */
const backUp = async (places: StackPlaces, { to, recipient }: Target, origin: Origin): Promise<string> => {
  const { home, configuration: { installation, keys } } = places;
  refuseWhileRecovering(home);
  becomeOwnerOfHome(places);
  requireRecipient(recipient);
  // Not created here: that would hide a file system that is not mounted.
  if (!existsSync(to)) throw refused('folder-missing', `The folder ${to} does not exist. Create or mount it.`);
  if (!existsSync(join(home, 'worker-host'))) throw refused('nothing-to-back-up', `No control plane has run in ${home}. Check HOLDFAST_HOME.`);
  return runAlone(`a backup of ${home}`, HOUR_MS, async () => {
    const takenAt = new Date().toISOString();
    const file = join(to, `${prefixOf(places, origin)}${takenAt.replaceAll(/[-:]/g, '')}.tar.age`);
    const [work, draft] = [join(home, 'run', 'backup'), join(to, `.holdfast-${installation}.unfinished`)];
    const clear = (): void => [work, draft].forEach((path) => rmSync(path, { recursive: true, force: true }));
    clear();
    try {
      mkdirSync(work, { mode: 0o700 });
      const [position, backupAt] = await withStorage(places, ({ store }) => Promise.all([store.head(), store.now()]));
      // The facts come first, so that the dump has every secret that they name.
      const isApart = await withStorage(places, (storage) => storage.exportFacts(join(work, FACTS_FILE)));
      // Logs, findings and the history of load may hold users' data, which must not outlive its cluster here.
      const leftOut = ['node_health.log_*', 'node_health.load_*', 'node_health.checks', ...(isApart ? ['event_store.events', 'kurrentdb.*'] : [])];
      const exclusion = leftOut.map((tables) => `--exclude-table-data=${tables}`).join(' ');
      await runScript(places, 'Dumping the event store', 'set -f; pg_dump --no-password --format=custom --exclude-table-data=node_health.samples $2 --dbname="$STORE" --file="$1/event-store.dump" && psql -XAtw -o "$1/next" -c "select pg_current_xact_id()" "$STORE"', work, exclusion);
      const dumps = await digestsOf(work, ['event-store.dump', ...(isApart ? [FACTS_FILE] : [])]);
      const ofHome = await digestsOf(home, OF_HOME);
      const [format, nextTransaction] = [isApart ? FORMATS.apart : FORMATS.together, readFileSync(join(work, 'next'), 'utf8').trim()];
      const manifest: Manifest = { format, takenAt, installation, nextTransaction, files: { ...dumps, ...ofHome } };
      writeFileSync(join(work, MANIFEST_FILE), JSON.stringify(manifest));
      const contents = ['-C', work, ...signManifest(work, keys.answerSigning), ...Object.keys(dumps), '-C', home, 'keys', ...Object.keys(ofHome)];
      await runScript(places, `Writing ${file}`, PACK, recipient, draft, ...contents);
      // The signature would not fit what was packed.
      if (!isDeepStrictEqual(await digestsOf(home, OF_HOME), ofHome)) throw refused('rotation-running', 'A key was replaced during the backup. Repeat it.');
      await runScript(places, `Writing ${file}`, 'mv "$1" "$2" && sync -d "${2%/*}/"', draft, file);
      await recordBackup(places, backupAt);
      if (origin === 'scheduled') notePosition(places, position);
      return file;
    } finally {
      clear();
    }
  });
};

/** Runs a bash script with age and PostgreSQL's clients in its PATH. `$STORE` is the address of Holdfast's database, without the password. */
export const runScript = async ({ env, repository, tools }: StackPlaces, what: string, script: string, ...args: readonly string[]): Promise<void> => {
  const ofMember = readMember(env) && [{ binDirectory: join(MEMBER_PROGRAMS, 'bin') }];
  const programs = ofMember ?? (await Promise.all([findSoftware('age', 'any', tools), findSoftware('postgresql', '18', tools)]));
  // Reread the configuration: the event store's password may have been created after this process started.
  const { url, password } = (await import('@holdfast/infra/storage')).forLibpq(readConfiguration(env, repository).databaseUrl);
  const PATH = [...programs.map(({ binDirectory }) => binDirectory), env['PATH']].join(':');
  const options = { timeoutMs: HOUR_MS, env: { PATH, STORE: url, PGCONNECT_TIMEOUT: '30', ...(password !== '' && { PGPASSWORD: password }) } };
  const { exitCode, text } = await runProgram(['bash', '-o', 'pipefail', '-c', script, 'bash', ...args], options);
  if (exitCode !== 0) throw new CliFailure(EXIT.failed, { title: `${what} failed`, code: 'command-failed', detail: `${what} failed with exit code ${exitCode}: ${text.trim()}` });
};

const failureFile = ({ home }: StackPlaces): string => join(home, 'run', 'backup-failure');
const readSchedule = (places: StackPlaces): Schedule => JSON.parse(readFileSync(scheduleFile(places), 'utf8')) as Schedule;

/** A time in the future counts by its distance, so that a clock that is set back does not suspend the schedule. */
const isWithin = (file: string, ms: number): boolean => Math.abs(Date.now() - (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0)) < ms;

/** Newest first. */
const scheduledFiles = (places: StackPlaces, { to }: Target): string[] =>
  readdirSync(to).filter((name) => name.startsWith(prefixOf(places, 'scheduled')) && name.endsWith('.tar.age')).sort().reverse().map((name) => join(to, name));

/** The folder is not read while nothing can be due: it may be a slow network file system. */
let lookedAtMs = -Infinity;

/** Called by the supervisor every few seconds. Old backups are removed only after a new one is complete. */
export const backUpIfDue = async (places: StackPlaces): Promise<void> => {
  const schedule = readSchedule(places);
  if (performance.now() - lookedAtMs < Math.min(schedule.everyMs, RETRY_MS)) return;
  lookedAtMs = performance.now();
  try {
    // In another process first: a mount that hangs must not block the supervisor.
    const { exitCode } = await runProgram(['ls', `${schedule.to}/`], { timeoutMs: RETRY_MS });
    if (exitCode !== 0) throw new Error(`The folder ${schedule.to} cannot be read. Check that it exists and is mounted.`);
    const earlier = scheduledFiles(places, schedule);
    const isEarly = earlier.some((file) => isWithin(file, schedule.everyMs));
    if (!isEarly || (await lacksChanges(places))) {
      await backUp(places, schedule, 'scheduled');
      for (const file of surplusOf(earlier, schedule, isEarly)) rmSync(file, { force: true });
    }
    rmSync(failureFile(places), { force: true });
  } catch (error) {
    writeFileSync(failureFile(places), messageOf(error));
    const unreported = await reportOwnBackups(places, messageOf(error)).then(() => '', (cause: unknown) => ` No alert was raised: ${messageOf(cause)}`);
    throw new Error(`The backup of the control plane failed: ${messageOf(error)}${unreported}`, { cause: error });
  }
  await reportOwnBackups(places);
};

/** Undefined without a schedule. Checks the files too, since a supervisor that does not run records no failure. */
export const scheduleStatus = (places: StackPlaces): { readonly isFailing: boolean; readonly text: string } | undefined => {
  if (!existsSync(scheduleFile(places))) return undefined;
  try {
    if (existsSync(failureFile(places))) return { isFailing: true, text: `the last attempt failed: ${readFileSync(failureFile(places), 'utf8')}` };
    const schedule = readSchedule(places);
    const files = scheduledFiles(places, schedule);
    const isFailing = !files.some((file) => isWithin(file, schedule.everyMs + LATE_MS));
    return { isFailing, text: `${isFailing ? 'is overdue' : `every ${showDuration(schedule.everyMs)}`}; newest: ${files[0] ?? 'none'}` };
  } catch (error) {
    return { isFailing: true, text: messageOf(error) };
  }
};
