import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { installFolder, unpackMissing, writeStarter } from '@holdfast/infra/toolchain';
import { toolsDirectory } from '../support/event-store-server.js';
import { queryAs } from '../support/foreign-postgresql.js';
import type { Login } from '../support/foreign-server.js';
import { using } from './benchmark.js';
import { timed } from './figures.js';

const FOLDER = join(toolsDirectory(), 'pgcopydb');
const COPY = 'by_pgcopydb';

const urlOf = ({ host, port, user, password }: Login, database: string): string =>
  `postgresql://${user}:${encodeURIComponent(password)}@${host}:${port}/${database}?sslmode=disable`;

interface Sides {
  /** Superusers. */
  readonly source: Login;
  readonly target: Login;
  /** Of the target's version: pgcopydb runs its pg_dump and pg_restore. */
  readonly binDirectory: string;
}

/**
 * Copies the shop with Debian's pgcopydb, with as many jobs as a migration has, and returns the milliseconds. Like a migration it commits asynchronously, builds
 * indexes afterwards and analyzes. It checks nothing first, and sets up neither roles nor replication.
 */
export const pgcopydbMs = async ({ source, target, binDirectory }: Sides, say: (line: string) => void): Promise<number> => {
  await installFolder(FOLDER, 'bin/pgcopydb', async (made, scratch) => {
    await unpackMissing(['pgcopydb'], made, scratch, say);
    await writeStarter(made, 'pgcopydb', 'usr/bin/pgcopydb');
  });
  const jobs = String(Math.min(Math.max(availableParallelism(), 2), 8));
  const env = { PATH: `${binDirectory}:/usr/bin:/bin`, PGCOPYDB_SOURCE_PGURI: urlOf(source, 'shop'), PGCOPYDB_TARGET_PGURI: urlOf(target, COPY) };
  const clone = (folder: string): Promise<unknown> => {
    const options = ['--dir', join(folder, 'work'), '--table-jobs', jobs, '--index-jobs', jobs, '--no-owner', '--no-acl'];
    return promisify(execFile)(join(FOLDER, 'bin/pgcopydb'), ['clone', ...options], { env: { ...env, HOME: folder } });
  };
  await queryAs(target, `create database ${COPY}`, 'postgres');
  const ms = await using(
    () => mkdtemp(join(tmpdir(), 'holdfast-raw-')),
    (folder) => rm(folder, { recursive: true }),
    (folder) => timed(() => clone(folder)),
  );
  const last = 'select max(id) as id from public.stock';
  const [[original], [copied]] = await Promise.all([queryAs(source, last), queryAs(target, last, COPY)]);
  if (original?.['id'] !== copied?.['id']) throw new Error('pgcopydb has not copied all rows.');
  await queryAs(target, `drop database ${COPY}`, 'postgres');
  return ms;
};
