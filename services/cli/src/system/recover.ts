import { execFile } from 'node:child_process';
import { randomUUID, type KeyObject } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { messageOf, type RecoveryDifference } from '@holdfast/domain';
import { countAccess, endRestoredAccess } from '@holdfast/infra/access';
import { embeddedStoreDirectory, recoveryFolder } from '@holdfast/infra/configuration';
import { locatePostgres, unprivilegedUser } from '@holdfast/infra/toolchain';
import { Option } from 'commander';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { runAlone } from '../stack/processes.js';
import { refuseHomeAsRoot } from '../stack/service.js';
import { withStorage, type StackPlaces } from '../stack/stack-places.js';
import { checkEntrance, makeHome, Stack } from '../stack/stack.js';
import { identityArgument } from './age-identity.js';
import { FACTS_FILE, FORMATS, refused, runScript, type Manifest } from './own-backup.js';
import { faultOfBackup, readSigners } from './own-backup-signature.js';
import { installTools } from './up.js';

const LIMIT_MS = 3_600_000;
const LOCK_MS = 5_000;
const CONNECT_MS = 30_000;
/** None of these may be in a home before a restore. Machines and backups of clusters may. */
const STATE = ['event-store', 'temporal', 'keys', 'worker-host', 'installation'];

/** Printed by services/worker/src/recovery.ts. */
interface RecoveryReport {
  readonly backupAt: string;
  readonly differences: readonly RecoveryDifference[];
  readonly confirmation: string;
  readonly takeover?: { readonly epoch: number; readonly machines: number; readonly inMaintenance: readonly string[] };
  readonly auditProblem?: string;
}

export const recoverCommand: Leaf<{ identity?: string; signedBy?: string; confirm?: string; revokeTokens?: boolean; discard?: boolean }> = {
  usage: 'recover [backup]',
  summary: 'Restore a backup of the control plane, show how machines differ from it, and take over once that is confirmed',
  examples: ['./holdfast recover /mnt/backups/holdfast-….tar.age --identity holdfast.key', './holdfast recover', './holdfast recover --confirm 3f9a1c2b', './holdfast recover --discard'],
  options: [
    new Option('--identity <file>', 'the private key that decrypts the backup'),
    new Option('--signed-by <file>', 'your copy of answer-signing.pub; a backup that its key has not signed is refused'),
    new Option('--confirm <code>', 'take over, if the differences are still those that were shown with this code').conflicts('identity'),
    new Option('--revoke-tokens', 'with --confirm: revoke all API tokens, since some may have been revoked after the backup'),
    new Option('--discard', 'remove what was restored, without taking over').conflicts(['identity', 'confirm']),
  ],
  run: async (context, [backup], { identity, signedBy, confirm, revokeTokens = false, discard }) => {
    const stack = new Stack(context.env, context.repository);
    const { home, elsewhere, configuration } = stack.places;
    refuseHomeAsRoot(stack.places, 'recover …');
    if ((backup === undefined) !== (identity === undefined)) throw refused('malformed-command', 'Give the backup and --identity together.');
    if (signedBy !== undefined && backup === undefined) throw refused('malformed-command', 'Give --signed-by together with the backup.');
    if (revokeTokens && confirm === undefined) throw refused('malformed-command', 'Give --revoke-tokens together with --confirm.');
    const signers = signedBy === undefined ? undefined : signersIn(signedBy);
    if (configuration.eventStoreUrl !== configuration.databaseUrl) {
      throw refused('recovery-needs-own-parts', 'A recovery restores the events into the database. Unset HOLDFAST_EVENT_STORE_URL.');
    }
    // The former control plane's workers and workflows may still be there.
    if (elsewhere.temporal) throw refused('recovery-needs-own-parts', 'A recovery must not use the former Temporal namespace. Unset TEMPORAL_ADDRESS, and use an empty namespace afterwards.');
    await runAlone(home, LOCK_MS, async () => {
      if (backup !== undefined && identity !== undefined) {
        if (signers === undefined) context.say('Warning: without --signed-by, this runs the SQL of any file that was encrypted for your key.');
        await restore(context, stack, () => unpack(stack, resolve(backup), resolve(identity), signers));
      }
      if (!existsSync(recoveryFolder(home))) throw refused('nothing-restored', `No recovery is in progress in ${home}. To start one: ./holdfast recover BACKUP --identity FILE`);
      if (discard !== true) return compare(context, stack, confirm, revokeTokens);
      await removeRestored(stack);
      context.document({ discarded: true });
      context.print(`What was restored into ${home} was removed.${elsewhere.database ? ' Drop the database yourself.' : ''}\n`);
    });
  },
};

const signersIn = (file: string): KeyObject[] => {
  try {
    return readSigners(file);
  } catch (error) {
    throw refused('file-unusable', `${file} cannot be used for --signed-by. ${messageOf(error)} Name your copy of keys/answer-signing.pub.`);
  }
};

/** The manifest gets this name when the restore is complete. */
const restoredFile = (home: string): string => join(recoveryFolder(home), 'restored.json');

/** Puts the keys and the store into an empty home, and returns the time of their state. */
type Fill = (stack: Stack) => Promise<string>;

/** Begins a recovery from something other than a backup. `recover` continues it. */
export const recoverFrom = async (context: CliContext, fill: Fill): Promise<void> => {
  const stack = new Stack(context.env, context.repository);
  refuseHomeAsRoot(stack.places, 'control-plane rescue …');
  await runAlone(stack.places.home, LOCK_MS, async () => {
    await restore(context, stack, fill);
    await compare(context, stack, undefined);
  });
};

const restore = async (context: CliContext, stack: Stack, fill: Fill): Promise<void> => {
  const { places } = stack;
  const { home, tools } = places;
  const work = recoveryFolder(home);
  if (places.elsewhere.database) await requireEmptyDatabase(places);
  if (existsSync(work)) await removeRestored(stack);
  const present = STATE.filter((name) => existsSync(join(home, name)));
  if (present.length > 0) {
    throw refused('home-not-empty', `${home} already contains an installation (${present.join(', ')}). Set HOLDFAST_HOME to an empty folder.`);
  }
  await installTools(context, tools);
  mkdirSync(home, { recursive: true });
  mkdirSync(work, { mode: 0o700 });
  try {
    makeHome(places);
    checkEntrance(places);
    writeFileSync(join(work, 'manifest.json'), JSON.stringify({ takenAt: await fill(stack) }), { flush: true });
    renameSync(join(work, 'manifest.json'), restoredFile(home));
  } catch (error) {
    await removeRestored(stack);
    throw error;
  }
};

const unpack = async (stack: Stack, backup: string, identity: string, signers: readonly KeyObject[] | undefined): Promise<string> => {
  const { places } = stack;
  const [home, work] = [places.home, recoveryFolder(places.home)];
  // With --ignore-zeros tar reads to the end, so that age authenticates the whole file.
  const opening = `age --decrypt --identity ${identityArgument(identity)} "$2" | tar -x --ignore-zeros --no-same-owner -C "$3"`;
  await runScript(places, `Opening ${backup}`, opening, identity, backup, work);
  const fault = signers && (await faultOfBackup(work, signers));
  if (fault !== undefined) {
    throw refused('backup-not-signed', `${backup} was not restored: ${fault}. Use another backup, or the public key from the time of this one.`);
  }
  const manifest = JSON.parse(readFileSync(join(work, 'manifest.json'), 'utf8')) as Manifest;
  if (!Object.values(FORMATS).includes(manifest.format)) throw refused('unknown-format', `${backup} has format ${manifest.format}. Use the version of Holdfast that wrote it.`);
  for (const name of ['keys', 'worker-host']) renameSync(join(work, name), join(home, name));
  writeFileSync(join(home, 'installation'), manifest.installation);
  await (places.elsewhere.database ? advanceServerTo : startStoreAbove)(stack, BigInt(manifest.nextTransaction));
  const script = 'pg_restore --single-transaction --no-owner --no-acl --dbname="$STORE" "$1/event-store.dump" && sync -d "$1/manifest.json" "$2"/{keys/*,keys,worker-host,installation,.}';
  await runScript(places, 'Restoring the event store', script, work, home);
  if (manifest.format === FORMATS.apart) await withStorage(places, (storage) => storage.importFacts(join(work, FACTS_FILE)));
  return manifest.takenAt;
};

/** Facts are ordered by transaction number, so the new server must use higher numbers than the former server did. */
const startStoreAbove = async (stack: Stack, transaction: bigint): Promise<void> => {
  const { home, tools } = stack.places;
  await stack.startPart('event-store');
  await stack.stopPart('event-store');
  const args = [`--epoch=${(transaction >> 32n) + 1n}`, 'data'];
  await promisify(execFile)(join(locatePostgres(tools) ?? '', 'pg_resetwal'), args, { cwd: embeddedStoreDirectory(home), timeout: LIMIT_MS, ...unprivilegedUser() });
  await stack.startPart('event-store');
};

const askDatabase = async ({ configuration }: StackPlaces, sql: string): Promise<string> => {
  const { PrimaryClient } = await import('@holdfast/infra/storage');
  const client = new PrimaryClient({ connectionString: configuration.databaseUrl, connectionTimeoutMillis: CONNECT_MS });
  await client.connect();
  try {
    return String((await client.query<unknown[]>({ text: sql, rowMode: 'array' })).rows[0]?.[0]);
  } finally {
    await client.end();
  }
};

/** A database with tables may still be used by the former control plane. A recovery never drops anything on a server that is not its own. */
const requireEmptyDatabase = async (places: StackPlaces): Promise<void> => {
  const tables = await askDatabase(places, "select count(*) from pg_tables where schemaname not in ('pg_catalog', 'information_schema')");
  if (tables !== '0') {
    throw refused('database-not-empty', `The database already contains tables. Create an empty database, and set HOLDFAST_DATABASE_URL to it.`);
  }
};

/** Takes some minutes, and stays below the age at which autovacuum freezes all tables of the server. */
const EMPTY_TRANSACTIONS_MAX = 100_000_000n;

/** Like `startStoreAbove`, for a server that Holdfast cannot stop: uses up the missing numbers with empty transactions. */
const advanceServerTo = async ({ places }: Stack, transaction: bigint): Promise<void> => {
  const missing = transaction - BigInt(await askDatabase(places, 'select pg_current_xact_id()'));
  if (missing > EMPTY_TRANSACTIONS_MAX) {
    throw refused('server-behind', `The database's server is ${missing} transactions behind the backup. Stop it, run pg_resetwal --epoch=${(transaction >> 32n) + 1n} on its data directory, start it, and repeat this command.`);
  }
  await askDatabase(places, `do $$ begin while pg_current_xact_id() <= '${transaction}'::xid8 loop commit; end loop; end $$`);
};

/** The recovery folder is removed last: while it exists, nothing can start on the partial state. */
const removeRestored = async (stack: Stack): Promise<void> => {
  const { home } = stack.places;
  await stack.part('event-store')?.stop();
  for (const path of [restoredFile(home), ...STATE.map((name) => join(home, name)), recoveryFolder(home)]) rmSync(path, { recursive: true, force: true });
};

/** Shows the differences, and takes over if `confirm` is their code. */
const compare = async (context: CliContext, stack: Stack, confirm: string | undefined, revokesTokens = false): Promise<void> => {
  const { home, env, repository } = stack.places;
  if (!existsSync(restoredFile(home))) throw refused('restore-incomplete', 'The restore was interrupted. Repeat it: ./holdfast recover BACKUP --identity FILE');
  const { takenAt } = JSON.parse(readFileSync(restoredFile(home), 'utf8')) as Manifest;
  await stack.part('event-store')?.start();
  const args = ['--disable-warning=ExperimentalWarning', join(repository, 'services', 'worker', 'dist', 'recovery.js'), takenAt, confirm ?? ''];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env, timeout: LIMIT_MS, maxBuffer: 64 * 1024 ** 2 });
  const report = JSON.parse(stdout) as RecoveryReport;
  const { differences, confirmation, takeover } = report;
  if (takeover !== undefined) {
    const meta = { actor: 'system:recovery', reason: `The control plane was recovered from its backup of ${takenAt}.`, correlationId: randomUUID() };
    await withStorage(stack.places, (storage) => endRestoredAccess(storage, meta, revokesTokens));
    rmSync(recoveryFolder(home), { recursive: true });
    context.document(report);
    context.print(`This control plane has taken over ${takeover.machines} machines, with epoch ${takeover.epoch}.\n`);
    for (const { cluster, subject, detail } of differences.filter(({ kind }) => kind === 'not-taken-over')) context.print(`${subject} of ${cluster} was not taken over: ${detail}\n`);
    for (const name of takeover.inMaintenance) context.print(`${name} gets no automatic failover or repair for 7 days, or until: ./holdfast clusters maintenance ${name} off\n`);
    if (report.auditProblem !== undefined) context.say(`The recovery could not be recorded in the audit's checkpoints, so ./holdfast audit verify may report it as a rollback: ${report.auditProblem}`);
    return context.print('Next: ./holdfast up, then ./holdfast control-plane schedule …\n');
  }
  if (confirm !== undefined) {
    throw refused('differences-changed', 'That code does not match the current differences, so nothing was done. Review them again: ./holdfast recover');
  }
  context.print(`The events are restored as of ${takenAt}. Differences: ${differences.length}. No cluster was changed.\n`);
  context.rows(differences, (['cluster', 'subject', 'kind', 'detail'] as const).map((header) => ({ header, cell: (difference: RecoveryDifference) => difference[header] })), report);
  const { tokens, people } = await withStorage(stack.places, countAccess);
  context.print(`Valid tokens: ${tokens}. Members of projects: ${people}. Whoever has lost access since ${takenAt} gets it back.\n`);
  context.print('Repeat those revocations after the takeover, or add --revoke-tokens to it, which revokes all tokens.\n');
  context.print(`What each kind means: docs/how-to/recover-from-a-disaster.md\nTo take over: ./holdfast recover --confirm ${confirmation}\nTo discard:   ./holdfast recover --discard\n`);
};
