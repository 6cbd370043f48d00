// Brings Node.js, Holdfast's package and the members' programs to servers, which download nothing themselves.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream, createWriteStream, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { HOUR_MS } from '@holdfast/domain';
import { isInstalledPackage, releaseOf, type Release } from '@holdfast/infra/configuration';
import { MEMBER, MEMBER_MAIN, MEMBER_PROGRAMS } from '@holdfast/infra/member';
import { copyNode, ensureMemberPrograms, runProgram, type RunAs } from '@holdfast/infra/toolchain';
import { allEnded } from '@holdfast/infra/waiting';
import type { CliContext } from '../context.js';
import { ownerOfTools } from '../stack/service.js';
import { stackPlaces } from '../stack/stack-places.js';
import { refused } from '../system/own-backup.js';
import { failed, type Server } from './server.js';

const READABLE = 'u+w,a+rX,go-w';
/** For root, if the usual folder belongs to another user. */
const ROOTS_TOOLS = '/var/cache/holdfast/tools';

/** A build, and its folders on a member. */
export interface Software extends Release {
  readonly release: string;
  readonly programs: string;
}

export const memberCommand = ({ release }: Software, ...argv: readonly string[]): string[] => [
  ...[`${release}/node`, '--disable-warning=ExperimentalWarning', `${release}/program/${MEMBER_MAIN}`],
  ...argv,
];

/** Describes the package that runs this command. A checkout is packed first. */
export const ownSoftware = async (context: CliContext): Promise<Software> => {
  if (String((process.config.variables as Record<string, unknown>)['node_shared']) === 'true') {
    throw refused(
      'node-not-portable',
      `${process.execPath} needs this system's libraries, so it cannot be copied. Use Node.js from https://nodejs.org/en/download.`,
    );
  }
  if (!isInstalledPackage(context.repository)) {
    context.say('Packing this checkout …');
    const packed = await runProgram([process.execPath, join(context.repository, 'scripts', 'pack.mjs'), '--always'], { timeoutMs: HOUR_MS });
    if (packed.exitCode !== 0) throw failed('command-failed', `The checkout could not be packed: ${packed.text.trim()}`);
  }
  const release = releaseOf(packageOf(context));
  return { ...release, release: `${MEMBER.programs}/${releaseName(release)}`, programs: MEMBER_PROGRAMS };
};

/** The folder also holds this Node.js. */
export const releaseName = ({ build }: Release): string => `release-${build}_${process.version.replaceAll(/\W/g, '_')}`;

const packageOf = ({ repository }: CliContext): string => (isInstalledPackage(repository) ? repository : join(repository, 'dist'));

/** Uploads `ownSoftware` where it is missing. */
export const uploadSoftware = async (context: CliContext, { release, programs }: Software, servers: readonly Server[]): Promise<void> => {
  const places = stackPlaces(context.env, context.repository);
  // Not /tmp, which may be kept in memory.
  const work = mkdtempSync(join(context.env['TMPDIR'] || '/var/tmp', 'holdfast-upload-'));
  const upload = async (folder: string, contents: () => Promise<string[]>): Promise<void> => {
    const present = await allEnded(servers.map((server) => server.has(folder)));
    const lacking = servers.filter((_, index) => present[index] !== true);
    if (lacking.length === 0) return;
    const [file, argv] = [join(work, 'archive'), await contents()];
    context.say(`Uploading ${folder} to ${lacking.map(({ host }) => host).join(', ')} …`);
    await pipeline(archiveOf(argv), createWriteStream(file));
    await allEnded(lacking.map((server) => server.run('The upload', ['unpack', folder, READABLE], createReadStream(file))));
  };
  try {
    symlinkSync(packageOf(context), join(work, 'program'));
    await upload(programs, async () => ['-C', await ensureMemberPrograms(ownerOfTools(places) === undefined ? places.tools : ROOTS_TOOLS, context.say), '.']);
    await upload(release, async () => ['--dereference', '-C', work, ...(await copyNode(work, work, context.say)), 'program']);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
};

/** A newcomer gets what the members run, whichever version runs this command. */
export const copySoftware = async (context: CliContext, { release, programs }: Software, from: Server, to: Server): Promise<void> => {
  for (const folder of [programs, release]) {
    if (await to.has(folder)) continue;
    context.say(`Copying ${folder} from ${from.host} to ${to.host} …`);
    await to.run('The upload', ['unpack', folder, READABLE], from.output(`Reading ${folder}`, ['pack', folder, '.']));
  }
};

/** Yields a compressed archive of files on this computer. The last piece waits for tar's success, so that no archive with missing files is whole. */
export async function* archiveOf(argv: readonly string[], runAs?: RunAs): AsyncIterable<Uint8Array> {
  const tar = spawn('tar', ['-c', '--use-compress-program', 'gzip -1', ...argv], { ...runAs, cwd: '/', stdio: ['ignore', 'pipe', 'pipe'] });
  await once(tar, 'spawn');
  const ended = Promise.all([text(tar.stderr), once(tar, 'close')]);
  let last: Uint8Array = Buffer.alloc(0);
  for await (const piece of tar.stdout) {
    if (last.length > 0) yield last;
    last = piece as Buffer;
  }
  const [complaints] = await ended;
  if (tar.exitCode !== 0) throw failed('command-failed', `Files on this computer could not be read: ${complaints.trim()}`);
  yield last;
}
