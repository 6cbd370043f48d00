// Gets Holdfast's state off the members, for `recover`: a backup, or the store of the last survivor.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { embeddedStoreDirectory } from '@holdfast/infra/configuration';
import { MEMBER, MEMBER_UNITS } from '@holdfast/infra/member';
import { unprivilegedUser } from '@holdfast/infra/toolchain';
import { allEnded } from '@holdfast/infra/waiting';
import { withStorage } from '../stack/stack-places.js';
import { refused, runScript } from '../system/own-backup.js';
import { recoverFrom } from '../system/recover.js';
import { AS_ACCOUNT, type Members } from './members.js';
import { failed, type Server } from './server.js';
import { refuseOwnDatabase } from './settings.js';

/** Copies the newest backup that any member has. */
export const download = async (members: Members, to: string): Promise<void> => {
  if (!existsSync(to)) throw refused('folder-missing', `The folder ${to} does not exist. Create or mount it.`);
  const { context } = members.session;
  const { installation, settings } = members.roster;
  const folder = settings.backups.to;
  for (const { message } of members.absent.values()) context.say(`Warning: a member may have a newer backup. ${message}`);
  const listing = [...AS_ACCOUNT, 'sh', '-c', '[ ! -d "$0" ] || ls "$0"', folder];
  const backupsOn = async (server: Server) =>
    [...(await server.run('Listing the backups', listing)).matchAll(/^holdfast-(\w+)-[a-z]+-([\dTZ.]+)\.tar\.age$/gm)]
      .filter(([, of]) => of === installation)
      .map(([name, , time = '']) => ({ server, name, time }));
  const all = (await allEnded(members.present.map((member) => backupsOn(members.serverOf(member))))).flat();
  const [newest] = all.sort((one, other) => other.time.localeCompare(one.time, 'en'));
  if (newest === undefined) throw failed('no-backup', `No member that answers has a backup in ${folder}.`, 'See: ./holdfast doctor');
  const [file, draft] = [join(to, newest.name), join(to, `.${newest.name}.unfinished`)];
  try {
    const content = newest.server.output('Reading the backup', [...AS_ACCOUNT, 'cat', `${folder}/${newest.name}`]);
    await pipeline(content, createWriteStream(draft, { mode: 0o600, flush: true }));
    renameSync(draft, file);
  } finally {
    rmSync(draft, { force: true });
  }
  context.document({ file });
  context.print(`${file}\n`);
};

/** A survivor may lack the last events, which the other two had. So its store is treated as a backup, and compared with the machines. */
export const rescue = async (members: Members, host: string): Promise<void> => {
  const { context } = members.session;
  const { installation, storePassword, settings } = members.roster;
  const survivor = members.named(host);
  refuseOwnDatabase(context.env);
  if (settings.environment['HOLDFAST_EVENT_STORE_URL'] !== undefined)
    throw refused('recovery-needs-own-parts', "The events are not in the members' store. Recover from a backup.");
  await members.lock([survivor]);
  if ((await members.statuses()).some(({ hasEtcd, isActive }) => hasEtcd || isActive)) {
    throw refused('members-running', 'The members still have a majority, so nothing needs a rescue. See: ./holdfast control-plane replace --help');
  }
  const server = members.serverOf(survivor);
  await recoverFrom(context, async (stack) => {
    const { places } = stack;
    const store = embeddedStoreDirectory(places.home);
    await fetchInto(places.home, server, [MEMBER.home, 'keys', 'worker-host']);
    writeFileSync(join(places.home, 'installation'), installation);
    await fetchStore(server, join(store, 'data'));
    writeFileSync(join(store, 'password'), storePassword, { mode: 0o600 });
    const owner = unprivilegedUser();
    await runScript(places, 'Saving the store', '{ [ -z "$1" ] || chown -R "$1" "$2"; } && sync -f "$2"', owner ? `${owner.uid}:${owner.gid}` : '', store);
    await stack.startPart('event-store');
    return withStorage(places, async ({ pool }) => {
      // They are Temporal's, whose workflows must not continue after a recovery.
      const others = "select quote_ident(datname) as name from pg_database where not datistemplate and datname not in ('postgres', current_database())";
      for (const { name } of (await pool.query<{ name: string }>(others)).rows) await pool.query(`drop database ${name}`);
      const { rows } = await pool.query<{ at: Date }>('select max(at) as at from event_store.events');
      return (rows[0]?.at ?? new Date(0)).toISOString();
    });
  });
};

/** Leaves out what makes the store a member's. */
const fetchStore = async (server: Server, data: string): Promise<void> => {
  const excluded = ['*.signal', '*.conf', '*.conf.backup', 'patroni.*', 'postmaster.*', 'pg_replslot/*'].map((pattern) => `--exclude=./${pattern}`);
  await server.run('Stopping the store', ['systemctl', 'stop', MEMBER_UNITS.store]);
  await fetchInto(data, server, [MEMBER.store, ...excluded, '.']).finally(() =>
    server.run('Starting the store', ['systemctl', '--no-block', 'start', MEMBER_UNITS.store]),
  );
  const files = { 'postgresql.conf': '', 'pg_ident.conf': '', 'pg_hba.conf': 'host all all 127.0.0.1/32 scram-sha-256\n' };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(data, name), content, { flag: 'wx' });
};

const fetchInto = async (folder: string, server: Server, contents: readonly string[]): Promise<void> => {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const tar = spawn('tar', ['-x', '-z', '--no-same-owner', '-C', folder], { stdio: ['pipe', 'ignore', 'inherit'] });
  await allEnded<unknown>([pipeline(server.output(`Reading ${contents[0]}`, ['pack', ...contents]), tar.stdin), once(tar, 'close')]);
  if (tar.exitCode !== 0) throw failed('command-failed', `The copy could not be written to ${folder}.`);
};
