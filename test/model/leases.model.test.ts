import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from '@jest/globals';
import { installMissing } from '../support/debian-packages.js';

const run = promisify(execFile);
const MODEL = join(dirname(fileURLToPath(import.meta.url)), 'leases.pml');
const LIMIT_MS = 600_000;

/**
 * Searches every state. Answers the rule that was broken, or undefined. BFS searches breadth first, which finds a short violation sooner.
 * Finding a violation takes a tenth of the time that gcc needs to compile the search, so the default is tcc.
 */
const brokenRule = async (options: readonly string[], [compiler, ...flags]: readonly string[] = ['tcc']): Promise<string | undefined> => {
  const cwd = mkdtempSync(join(tmpdir(), 'holdfast-model-'));
  try {
    await run('spin', ['-a', ...options, MODEL], { cwd });
    const order = options.filter((option) => option === '-DBFS');
    await run(compiler, [...flags, ...order, '-w', '-DSAFETY', '-DNOREDUCE', '-DMEMLIM=3000', '-o', 'search', 'pan.c'], { cwd });
    const { stdout } = await run(join(cwd, 'search'), ['-E', '-m1000000', '-w22'], { cwd, timeout: LIMIT_MS, maxBuffer: 16 * 1024 * 1024 });
    const errors = /errors: (\d+)/.exec(stdout)?.[1];
    if (errors === undefined || /out of memory|max search depth too small|aborting/.test(stdout)) throw new Error(`The search was not completed.\n${stdout.slice(-2000)}`);
    return errors === '0' ? undefined : (/assertion violated (.*?) \(at depth/.exec(stdout)?.[1] ?? stdout);
  } finally {
    rmSync(cwd, { recursive: true });
  }
};

describe('leases of primaries', () => {
  beforeAll(() => installMissing({ spin: 'spin', gcc: 'gcc', tcc: 'tcc' }), 400_000);

  it.each([
    ['two nodes whose grantor moves', []],
    // A lease of one tick keeps the larger searches short.
    ['three nodes with one grantor or two', ['-DN=3', '-DTWO', '-DLEASE=1']],
    ['two nodes whose endpoint has a machine and is converted', ['-DMACHINE', '-DCONVERTS', '-DLEASE=1']],
    ['three nodes whose endpoint has a machine', ['-DN=3', '-DMACHINE', '-DLEASE=1']],
    ['two nodes, of which the primary may be the grantor', ['-DANYWHERE', '-DLEASE=1']],
  ])('never let clients reach two primaries, nor shut out the only one, in any number of operations: %s', async (_, options) => {
    expect(await brokenRule(options, ['gcc', '-O1'])).toBeUndefined();
  }, LIMIT_MS);

  /** Each breaks one rule of the code on purpose. A model that does not notice shows nothing. */
  it.each([
    ['SHORT_WAIT', 'the grantor waits shorter than a lease lasts'],
    ['LATE_TIMER', 'a lease counts from the answer'],
    ['NO_WAIT', 'a replica is promoted before the lease is over'],
    ['NOTE_LATE', 'a yes is on its way that `end` does not know of'],
    ['FORGETS', 'the grantor restarts, and takes the last lease for over'],
    ['TRUSTS_FIRST', 'a gate that is new lets answers out without a lease when it is counted on'],
    ['NO_BOOT_GATE', 'a server starts before the gate is loaded'],
    ['FACT_FIRST', 'leases are counted on before the primary needs them'],
    ['WAIVE_FIRST', 'leases are counted on when the primary needs them no more'],
    ['WAIVE_RUNNING', 'a former primary comes back and is let out before it is stopped'],
    ['NO_TOKENS', 'machines carry out late commands'],
    ['COUNTS_ON_LOST MACHINE', 'the endpoint gets another machine while leases are counted on'],
    ['MOVES_LEASED N=3 LEASE=1 BFS', 'the grantor is changed while leases are counted on'],
    ['LATE_WAIVER', 'a waiver comes after a requirement of the same token'],
    ['LATE_REQUIRE N=3 LEASE=1 BFS', 'a requirement that names another grantor comes after one of the same token'],
    ['LATE_FACT', 'a paused worker records a lease after a later attempt has given it up'],
    ['ENDS_ONE TWO N=3 LEASE=1 BFS', 'a failover ends the grants of only one of two grantors'],
    ['LAST_ANSWER TWO N=3 LEASE=1 BFS', 'a failover outlasts the lease of only one of two grantors'],
    ['ADDS_LEASED TWO N=3 LEASE=1 BFS', 'the primary asks a second grantor before the facts change'],
    ['DROPS_EARLY TWO N=3 LEASE=1 BFS', 'the facts drop a grantor that the primary still asks'],
    ['LATE_SECOND TWO N=3 LEASE=1 BFS', 'a requirement that adds a grantor comes after one of the same token'],
    ['OPEN_PROXY', 'the gate lacks the proxy’s ports'],
    ['OPEN_POOL', 'the gate lacks the pool’s port'],
    ['CONVERTS_LEASED MACHINE CONVERTS', 'a proxy opens on a primary whose gate is from before the conversion'],
  ])('find two primaries with %s: %s', async (options) => {
    expect(await brokenRule(['WRITERS_ONLY', ...options.split(' ')].map((option) => `-D${option}`))).toContain('replaced');
  }, LIMIT_MS);

  it('find a primary that is shut out when a failover is undone, and it gets no leases', async () => {
    expect(await brokenRule(['-DLEFT_ENDED'])).toContain('grantee');
  }, LIMIT_MS);

  it('find a primary that depends on one of its two grantors after a failover is undone', async () => {
    expect(await brokenRule(['-DLEFT_ONE_ENDED', '-DBFS', '-DTWO', '-DN=3', '-DLEASE=1'])).toContain('grantee');
  }, LIMIT_MS);

  it('are tried far enough: a failover outlasts the leases of two grantors', async () => {
    expect(await brokenRule(['-DREACHES_BOTH', '-DBFS', '-DTWO', '-DN=3', '-DLEASE=1'])).toContain('ended');
  }, LIMIT_MS);

  it('have a known limit: a promotion over the database’s own protocol may be late', async () => {
    expect(await brokenRule(['-DPROMOTED_LATE'])).toContain('replaced');
  }, LIMIT_MS);

  it('are tried far enough: twice the grantor moves, and a failover follows', async () => {
    expect(await brokenRule(['-DREACHES', '-DN=3', '-DLEASE=1'])).toContain('story');
  }, LIMIT_MS);
});
