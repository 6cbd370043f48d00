// `pg_upgrade --link` by a script, without TLS or a proxy. The servers listen only on sockets in a private folder.
import { execFile } from 'node:child_process';
import { chown, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { unprivilegedUser } from '@holdfast/infra/toolchain';
import { using } from './benchmark.js';
import { timed } from './figures.js';
import { fill, startTimedWriter } from './upgrade-clients.js';

/** Folders of programs. */
export type Builds = Readonly<Record<'old' | 'new', string>>;
type Server = keyof Builds | 'replica';

export interface RawUpgrade {
  /** Until the new primary takes writes, without a replica. */
  readonly gapMs: number;
  /** From then until a replica runs, which a synchronous cluster has to wait for. */
  readonly replicaMs: number;
}

export const rawPgUpgrade = (builds: Builds): Promise<RawUpgrade> =>
  using(
    () => mkdtemp(join(tmpdir(), 'holdfast-raw-')),
    (folder) => rm(folder, { recursive: true, force: true }),
    (folder) => upgradeIn(folder, builds),
  );

const upgradeIn = async (cwd: string, builds: Builds): Promise<RawUpgrade> => {
  const user = unprivilegedUser();
  if (user !== undefined) await chown(cwd, user.uid, user.gid);
  const env = { PATH: process.env['PATH'], HOME: cwd, PGHOST: cwd, PGUSER: 'postgres' };
  const run = (server: Server, program: string, ...argv: string[]): Promise<unknown> =>
    promisify(execFile)(join(builds[server === 'old' ? 'old' : 'new'], program), argv, { cwd, env, ...user });
  const running = new Set<Server>();
  const start = async (server: Server, port = 5432): Promise<void> => {
    await run(server, 'pg_ctl', 'start', '-D', server, '-l', `${server}.log`, '-o', `-h '' -k '${cwd}' -p ${port}`);
    running.add(server);
  };
  const stop = async (server: Server): Promise<void> => {
    await run(server, 'pg_ctl', 'stop', '-D', server, '-m', 'fast');
    running.delete(server);
  };
  const url = `postgresql://postgres@${encodeURIComponent(cwd)}/postgres`;
  const upgrade = async (): Promise<void> => {
    await stop('old');
    await run('new', 'pg_upgrade', '--link', '--jobs=2', '-b', builds.old, '-d', 'old', '-D', 'new');
    await start('new');
  };
  const measure = async (): Promise<RawUpgrade> => {
    for (const server of ['old', 'new'] as const) await run(server, 'initdb', '-D', server, '-U', 'postgres', '-k', '-E', 'UTF8', '--locale=C');
    await start('old');
    await fill(url);
    await run('old', 'psql', '-c', 'checkpoint');
    const writer = startTimedWriter(url, 1);
    const [gap] = await writer.gapsDuring(upgrade).finally(() => writer.stop());
    const replicaMs = await timed(() => run('new', 'pg_basebackup', '-D', 'replica', '-R', '-c', 'fast').then(() => start('replica', 5433)));
    return { gapMs: Number(gap?.ms), replicaMs };
  };
  return using(
    async () => running,
    () => Promise.all([...running].map(stop)),
    measure,
  );
};
