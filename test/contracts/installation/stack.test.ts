// The whole installation as people start and stop it, by the real program, in a folder and on ports of its own. Needs a build.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { spawn } from 'node:child_process';
import { appendFileSync, chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { REPOSITORY } from '../../../services/cli/src/context.js';
import { freePorts } from '../../support/free-ports.js';
import type { PartName, PartStatus } from '../../../services/cli/src/stack/part.js';
import { findProcesses, identifyProcess, type ProcessIdentity } from '../../../services/cli/src/stack/processes.js';
import { Stack } from '../../../services/cli/src/stack/stack.js';
import { isolatedEnvironment } from '../../../services/cli/src/stack/stack-places.js';
import { findSupervisors } from '../../../services/cli/src/stack/supervisor.js';
import { eventually } from '../../support/api-client.js';
import { holdsSoon } from '../../support/holds-soon.js';

jest.setTimeout(180_000);
const WAIT_MS = 100_000;

let home: string;
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'holdfast-up-'));
  chmodSync(home, 0o755);
  const [api = 0, temporal = 0, temporalUi = 0, eventStore = 0] = await freePorts(4);
  env = isolatedEnvironment(home, { api, temporal, temporalUi, eventStore });
});
afterAll(async () => {
  await new Stack(env, REPOSITORY).stop();
  rmSync(home, { recursive: true, force: true });
});

interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

const holdfast = (argv: readonly string[], more: NodeJS.ProcessEnv = {}): Promise<Ended> =>
  new Promise((resolve, reject) => {
    const program = join(REPOSITORY, 'services', 'cli', 'dist', 'main.js');
    const child = spawn(process.execPath, [program, ...argv], { env: { ...env, ...more }, stdio: ['ignore', 'pipe', 'pipe'], timeout: 150_000 });
    let [out, err] = ['', ''];
    child.stdout.on('data', (piece: Buffer) => (out += piece.toString()));
    child.stderr.on('data', (piece: Buffer) => (err += piece.toString()));
    child.once('error', reject);
    child.once('close', (code) => resolve({ code, out, err }));
  });

const parts = async (): Promise<PartStatus[]> => (JSON.parse((await holdfast(['status', '--json'])).out) as { parts: PartStatus[] }).parts;
const stack = (): Stack => new Stack(env, REPOSITORY);
/** Another process than before is this part. */
const replaced = async (name: PartName, before: Record<string, number | undefined>): Promise<void> => {
  await eventually(`another ${name}`, WAIT_MS, async () => {
    const pid = (await stack().part(name)?.status())?.pid;
    return pid === undefined || pid === before[name] ? undefined : true;
  });
};
/** The one at work, and the one that stands by. */
const bothSupervisors = (): Promise<readonly ProcessIdentity[]> =>
  eventually('two supervisors', WAIT_MS, async () => {
    const found = findSupervisors(stack().places);
    return found.length === 2 ? found : undefined;
  });
const pids = async (): Promise<Record<string, number | undefined>> => Object.fromEntries((await parts()).map(({ name, pid }) => [name, pid]));

describe('up, status, down', () => {
  it('before anything is there: all stopped, and the API is said to be away', async () => {
    expect((await parts()).map(({ name, state }) => `${name} ${state}`)).toEqual([
      'event-store stopped',
      'temporal stopped',
      'api stopped',
      'worker stopped',
      'projector stopped',
    ]);
    expect((await holdfast(['status', '--exit-status'])).code).toBe(1);
    expect((await holdfast(['clusters', 'list'])).code).toBe(4);
  });

  it('a port that somebody else has is named with its holder and its variable, and nothing is left half done', async () => {
    const port = Number(env['HOLDFAST_API_PORT']);
    const stranger: Server = createServer((socket) => socket.destroy());
    await new Promise<void>((resolve) => stranger.listen(port, '127.0.0.1', resolve));
    const { code, err } = await holdfast(['up']);
    expect(code).toBe(1);
    expect(err).toMatch(new RegExp(`${port} for api.*node \\(pid ${process.pid}\\).*another port`));
    expect(err).toContain('HOLDFAST_API_PORT=');
    const looked = await holdfast(['doctor']);
    // With its errors, which would say why it could not look.
    expect(looked).toMatchObject({ err: '', out: expect.stringContaining(`port ${port}\tbad\tin use by node (pid ${process.pid})`) });
    await new Promise((resolve) => stranger.close(resolve));
  });

  it('up starts everything; a second up, and two at once, change nothing', async () => {
    const first = await holdfast(['up']);
    expect(first).toMatchObject({ code: 0, out: expect.stringContaining(join(home, 'admin-token')) });
    expect((await parts()).map(({ state }) => state)).toEqual(['running', 'running', 'running', 'running', 'running']);
    expect(statSync(join(home, 'admin-token')).mode & 0o777).toBe(0o600);
    expect(statSync(join(home, 'keys')).mode & 0o777).toBe(0o700);
    const [, origin, code] = /(http\S+)\/sign-in#code=(\S+)/.exec(first.out) ?? [];
    const signIn = await fetch(`${origin}/v1/session`, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ code }) });
    expect(await signIn.json()).toMatchObject({ actor: 'token:admin', project: 'default' });
    // Under systemd the output goes to the journal.
    expect(await holdfast(['up'], { HOLDFAST_SERVICE: 'holdfast.service', MAINPID: '1' })).toMatchObject({ code: 0, out: expect.not.stringContaining('#code=') });

    const before = await pids();
    const both = await Promise.all([holdfast(['up', '--json']), holdfast(['up'])]);
    expect(both.map(({ code }) => code)).toEqual([0, 0]);
    expect(JSON.parse(both[0]?.out ?? '')).toMatchObject({ home, tokenFile: join(home, 'admin-token') });
    expect(await pids()).toEqual(before);
    expect(await holdfast(['clusters', 'list', '--json'])).toMatchObject({ code: 0, err: '', out: '{\n  "items": []\n}\n' });
  });

  it.each(['worker', 'event-store'] as const)('up starts %s after kill -9, once, although the supervisor does so too', async (name) => {
    const before = await pids();
    const pid = before[name] ?? NaN;
    process.kill(pid, 'SIGKILL');
    // One that waits for its disk dies when that has answered.
    while (identifyProcess(pid) !== undefined) await new Promise((resolve) => setTimeout(resolve, 10));
    const healed = await holdfast(['up']);
    expect(healed).toMatchObject({ code: 0 });
    const after = await pids();
    expect(after[name]).not.toBe(before[name]);
    expect({ ...after, [name]: 0 }).toEqual({ ...before, [name]: 0 });
    expect((await holdfast(['clusters', 'list'])).code).toBe(0);
  });

  it.each(['worker', 'projector', 'api', 'temporal', 'event-store'] as const)('%s comes back by itself after kill -9', async (name) => {
    const before = await pids();
    process.kill(before[name] ?? NaN, 'SIGKILL');
    await replaced(name, before);
    expect({ ...(await pids()), [name]: 0 }).toEqual({ ...before, [name]: 0 });
    await eventually('the API answers', WAIT_MS, async () => ((await holdfast(['clusters', 'list'])).code === 0 ? true : undefined));
  });

  it('kill -9 of the supervisor ends no part, and another one takes over', async () => {
    const before = await pids();
    const [supervisor, standby] = await bothSupervisors();
    process.kill(supervisor?.pid ?? NaN, 'SIGKILL');
    const [next] = await eventually('a new standby', WAIT_MS, async () => {
      const found = findSupervisors(stack().places);
      return found.length === 2 && found[0]?.pid === standby?.pid ? found : undefined;
    });
    expect(next).toEqual(standby);
    expect(await pids()).toEqual(before);
    process.kill(before['projector'] ?? NaN, 'SIGKILL');
    await replaced('projector', before);
  });

  it('a part that was stopped on purpose is left alone', async () => {
    const before = await pids();
    await stack().stopPart('projector');
    process.kill(before['worker'] ?? NaN, 'SIGKILL');
    await replaced('worker', before);
    expect((await parts()).find(({ name }) => name === 'projector')).toEqual({ name: 'projector', state: 'stopped' });
    await stack().startPart('projector');
  });

  it('a crash loop is named by status and doctor, with its reason, until up has started the part', async () => {
    await eventually('a crash loop', WAIT_MS, async () => {
      const found = await stack().part('projector')?.status();
      if (found?.state === 'crash-loop') return true;
      if (found?.pid === undefined) return undefined;
      appendFileSync(join(home, 'log', 'projector.log'), 'Error: the disk is made of cheese\n');
      process.kill(found.pid, 'SIGKILL');
      return undefined;
    });
    expect((await holdfast(['status', '--exit-status'])).code).toBe(1);
    const { code, out } = await holdfast(['doctor']);
    expect(code).toBe(1);
    expect(out).toMatch(/^projector\tbad\texited \d+ times in a row, last at .*: Error: the disk is made of cheese\tSee: \.\/holdfast logs projector$/m);
    expect((await holdfast(['up'])).code).toBe(0);
    expect((await parts()).map(({ state }) => state)).toEqual(['running', 'running', 'running', 'running', 'running']);
  });

  it('the doctor finds everything well', async () => {
    // `up` does not wait for the worker's background process, which was killed above and starts with a low priority.
    await holdsSoon(async () => {
      const { code, out } = await holdfast(['doctor', '--json']);
      const { healthy, findings } = JSON.parse(out);
      expect({ code, healthy, bad: findings.filter(({ verdict }) => verdict === 'bad') }).toEqual({ code: 0, healthy: true, bad: [] });
    }, WAIT_MS);
  });

  it('logs are shown, and a part that does not exist is refused', async () => {
    expect((await holdfast(['logs', 'worker', '--lines', '3'])).out.trimEnd().split('\n').length).toBeLessThanOrEqual(3);
    expect(await holdfast(['logs', 'nothing'])).toMatchObject({
      code: 2,
      err: expect.stringContaining('Services: event-store, temporal, api, worker, projector'),
    });
  });

  it('read models are rebuilt on request', async () => {
    expect(await holdfast(['projections', 'rebuild'])).toMatchObject({ code: 0, out: expect.stringMatching(/read models were rebuilt in /) });
  });

  it('down stops every process, and up brings the same state back', async () => {
    const before = await pids();
    expect((await holdfast(['down'])).code).toBe(0);
    expect(Object.values(before).filter((pid) => identifyProcess(pid ?? 0) !== undefined)).toEqual([]);
    expect(findProcesses(home, () => true)).toEqual([]);
    expect((await holdfast(['down'])).code).toBe(0);
    expect((await holdfast(['up'])).code).toBe(0);
    expect((await holdfast(['clusters', 'list'])).code).toBe(0);
  });

  it('reset asks first, then removes all state', async () => {
    expect((await holdfast(['reset'])).code).toBe(2);
    expect(existsSync(join(home, 'event-store'))).toBe(true);
    const before = await pids();
    expect((await holdfast(['reset', '--yes'])).code).toBe(0);
    expect(existsSync(home)).toBe(false);
    expect(Object.values(before).filter((pid) => identifyProcess(pid ?? 0) !== undefined)).toEqual([]);
  });
});

it('reset leaves what else is in the folder of HOLDFAST_MACHINES', async () => {
  const disk = mkdtempSync(join(tmpdir(), 'holdfast-disk-'));
  try {
    for (const folder of ['photos', 'machines']) mkdirSync(join(disk, folder));
    expect((await holdfast(['reset', '--yes'], { HOLDFAST_HOME: join(disk, 'home'), HOLDFAST_MACHINES: disk })).code).toBe(0);
    expect(['photos', 'machines'].filter((name) => existsSync(join(disk, name)))).toEqual(['photos']);
  } finally {
    rmSync(disk, { recursive: true, force: true });
  }
});

it('a home that the servers could not enter is refused before anything is made, with what to do', async () => {
  const closed = mkdtempSync(join(tmpdir(), 'holdfast-closed-'));
  try {
    const ended = await holdfast(['up'], { HOLDFAST_HOME: join(closed, 'home') });
    // Only root's servers run as another user.
    if (process.getuid?.() === 0) {
      expect(ended).toMatchObject({ code: 2, err: expect.stringContaining(`cannot enter ${closed}`) });
      expect(existsSync(join(closed, 'home', 'event-store'))).toBe(false);
    } else {
      expect((await holdfast(['reset', '--yes'], { HOLDFAST_HOME: join(closed, 'home') })).code).toBe(0);
    }
  } finally {
    rmSync(closed, { recursive: true, force: true });
  }
});
