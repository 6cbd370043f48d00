// Installs from conda-forge and from this computer's package sources into a folder of its own. Needs a conda client.
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { findSoftware } from '@holdfast/engines/programs';
import { EmbeddedPostgres, runProgram, unprivilegedUser } from '@holdfast/infra/toolchain';
import { offeredByConda } from '../../../infra/src/toolchain/conda.js';
import { packagedPostgresql } from '../../../infra/src/toolchain/postgresql-builds.js';
import { freePorts } from '../../support/free-ports.js';

const FETCH_MS = 300_000;
const VALKEY = { software: 'valkey', version: '9', packages: ['valkey-server=9'], server: 'valkey-server' };
const quiet = (): void => undefined;
let tools: string;

beforeAll(() => {
  tools = mkdtempSync(join(tmpdir(), 'holdfast-sources-'));
  chmodSync(tools, 0o755);
  // The service's user has no home, and cannot make one.
  writeFileSync(join(tools, 'file'), '');
  process.env['HOME'] = join(tools, 'file', 'home');
});
afterAll(() => rmSync(tools, { recursive: true, force: true }));

it(
  'installs from conda-forge over what a killed installation left, for two processes at once, and for every user',
  async () => {
    const prefix = join(tools, 'conda-forge', 'valkey-9');
    mkdirSync(join(prefix, 'bin'), { recursive: true });
    writeFileSync(join(prefix, 'bin', 'valkey-server'), '', { mode: 0o755 });
    const fetch = offeredByConda(VALKEY, tools)?.fetch;
    if (fetch === undefined) throw new Error('This test needs micromamba, mamba or conda on the PATH.');
    // Each call starts a process of its own.
    await Promise.all([1, 2].map(() => fetch(quiet)));
    expect(readdirSync(join(tools, 'conda-forge'))).toEqual(['valkey-9', 'valkey-9.lock']);
    const { binDirectory } = await findSoftware('valkey', '9', tools);
    expect(binDirectory).toBe(join(prefix, 'bin'));
    expect(statSync(join(binDirectory, 'valkey-server')).mode & 0o777).toBe(0o755);
    const { text } = await runProgram([join(binDirectory, 'valkey-server'), '--version'], { timeoutMs: 60_000, runAs: unprivilegedUser() });
    expect(text).toContain('v=9.');
  },
  FETCH_MS,
);

it(
  "unpacks the distribution's PostgreSQL, which then runs from the tools",
  async () => {
    const offers = await Promise.all(['15', '16', '17', '18', '14'].map((major) => packagedPostgresql(major, tools)));
    const offer = offers.find((candidate) => candidate !== undefined);
    if (offer?.fetch === undefined) throw new Error("This computer's package sources have no PostgreSQL. Run: apt-get update");
    await offer.fetch(quiet);
    const { binDirectory } = await findSoftware('postgresql', offer.version, tools);
    expect(binDirectory).toBe(offer.binDirectory);
    expect(existsSync(join(binDirectory, 'psql'))).toBe(true);
    const [[port = 0], runAs] = [await freePorts(1), unprivilegedUser()];
    const places = { programs: binDirectory, directory: join(tools, 'server'), logFile: join(tools, 'server.log') };
    const server = new EmbeddedPostgres({ ...places, host: '127.0.0.1', port, database: 'tried', ...(runAs && { runAs }) });
    try {
      await server.start();
      const sql = "create extension pgcrypto; select setting from pg_config where name in ('SHAREDIR', 'PKGLIBDIR')";
      const { text } = await runProgram([join(binDirectory, 'psql'), '-XAtq', server.url, '-c', sql], { timeoutMs: 60_000 });
      expect(text.trim().split('\n')).toEqual([expect.stringContaining(tools), expect.stringContaining(tools)]);
    } finally {
      await server.stop();
    }
  },
  FETCH_MS,
);
