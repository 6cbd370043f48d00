// Fills the work folder while the old version serves.
import type { EngineNode, InPlaceJob } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { STALL_MS } from '@holdfast/infra/waiting';
import { newNode, oldNode } from '../../kit/in-place.js';
import { quoteSetting } from '../configuration.js';
import { overlayScript, type Located } from '../extensions/overlay-script.js';
import { obtain } from '../extensions/sources.js';
import { LAYOUT, majorOf, pathOn } from '../layout.js';
import { completeLocale } from '../locale.js';
import { TOOL_TIMEOUT_MS, type Server } from '../server.js';
import { extensionsNamed } from '../spec/extensions.js';
import { inEachDatabase, oneRow, withSession } from '../sql.js';
import { scramVerifier } from '../users.js';
import { WORK } from './work-folder.js';

const CHECKSUMS_BY_DEFAULT_SINCE = 18;
const LOADS_ONLY_FROM_BUILD_SINCE = 18;

const WRAP_PROGRAMS = readScript(import.meta.url, 'scripts/wrap-programs.sh');
const RESTORE = readScript(import.meta.url, 'scripts/restore.sh');

/** Installs the node's version and its extensions, beside any other version. */
export const installVersion = async (server: Server, node: EngineNode): Promise<{ build: string; added: Located[] }> => {
  const build = await server.install(node);
  const added: Located[] = [];
  for (const extension of extensionsNamed(node.extensions)) added.push(await obtain(node, build, extension));
  return { build, added };
};

export const setUp = async (server: Server, job: InPlaceJob): Promise<void> => {
  await job.node.machine.run({ argv: ['mkdir', '-p', '-m', '700', WORK, `${WORK}/old`, `${WORK}/new`], timeoutMs: TOOL_TIMEOUT_MS });
  await setUpVersion(server, oldNode(job), `${WORK}/old`);
  await setUpVersion(server, newNode(job), `${WORK}/new`);
  await initialise(server, job);
  if (majorOf(job.to) >= LOADS_ONLY_FROM_BUILD_SINCE) await shortenLibraryNames(server, job);
};

const WITHOUT_LIBDIR = `update pg_proc set probin = substr(probin, length('$libdir/') + 1) where starts_with(probin, '$libdir/') and oid in (
  select objid from pg_depend join pg_extension e on e.oid = refobjid where classid = 'pg_proc'::regclass and deptype = 'e' and extname = any($1))`;

/**
 * pg_upgrade tries each function's library with LOAD, which finds one outside the build only by its bare name.
 * For the old server both names mean the same file, so nothing has to be undone.
 */
const shortenLibraryNames = async (server: Server, job: InPlaceJob): Promise<void> => {
  const { build, added } = await installVersion(server, newNode(job));
  const outside = added.flatMap(({ extension, binDirectory }) => (binDirectory === build ? [] : extension.creatable));
  if (outside.length > 0) await inEachDatabase(job.node, job.credentials.superuser, async (session) => void (await session.query(WITHOUT_LIBDIR, [outside])));
};

/** The node's settings, with its preloaded libraries, but without replication. Early releases of 17 refuse a limit for slots during an upgrade. */
export const setUpVersion = async (server: Server, node: EngineNode, folder: string): Promise<void> => {
  const { machine } = node;
  const { build, added } = await installVersion(server, node);
  const settings = (await machine.readFile(LAYOUT.config)).replace(/^(?:include|max_slot_wal_keep_size).*\n/gm, '');
  const included = [`${LAYOUT.data}/${LAYOUT.initialConfig}`, LAYOUT.sharedConfig, `${folder}/current/server.conf`];
  await machine.writeFile(`${folder}/server.conf`, settings + included.map((path) => `include_if_exists = ${quoteSetting(pathOn(node, path))}\n`).join(''));
  await machine.writeFile(`${folder}/restore.sh`, RESTORE);
  await machine.writeFile(`${folder}/overlay.sh`, overlayScript(majorOf(node.engineVersion), added, []));
  await machine.run({ argv: ['bash', '-c', WRAP_PROGRAMS, 'bash', pathOn(node, folder), build], timeoutMs: STALL_MS });
};

/** The server is asked, since data from a migration or an earlier release need not have today's defaults. pg_upgrade copies the locale's provider. */
const initialise = async (server: Server, job: InPlaceJob): Promise<void> => {
  const [node, { superuser }] = [newNode(job), job.credentials];
  const old = await withSession(node, superuser, (session) =>
    oneRow<Record<'encoding' | 'datcollate' | 'datctype' | 'checksums' | 'segment', string>>(
      session,
      `select pg_encoding_to_char(encoding) as encoding, datcollate, datctype, current_setting('data_checksums') as checksums,
         pg_size_bytes(current_setting('wal_segment_size')) / 1048576 as segment
       from pg_database where datname = 'template0'`,
    ),
  );
  const withoutChecksums = majorOf(job.to) >= CHECKSUMS_BY_DEFAULT_SINCE ? ['--no-data-checksums'] : [];
  await node.machine.writeFile(`${WORK}/verifier`, `${scramVerifier(superuser.password)}\n`, { mode: 0o600 });
  await node.machine.run({
    argv: [
      await server.program(node, 'initdb'),
      ...['-D', `${WORK}/empty`, '--username', superuser.user, `--pwfile=${WORK}/verifier`, '--auth=scram-sha-256', `--wal-segsize=${old.segment}`],
      ...[`--encoding=${old.encoding}`, '--locale=C', `--lc-collate=${old.datcollate}`, `--lc-ctype=${old.datctype}`],
      ...(old.checksums === 'on' ? ['--data-checksums'] : withoutChecksums),
    ],
    timeoutMs: STALL_MS,
    signal: job.signal,
  });
  await completeLocale(node, await server.program(node, 'postgres'), `${WORK}/empty`);
};
