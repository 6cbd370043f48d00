// The built CLI on a computer that has nothing but Node.js and a shell.
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { installMissing } from '../../support/debian-packages.js';
import { accepted } from './cli.sample.js';
import { StubApi, type Ended } from './cli.stub-api.js';

jest.setTimeout(180_000);

const MAIN = resolve('services/cli/dist/main.js');
const CLUSTERS = [
  { id: 'cl-1', name: 'shop', nodes: [{ name: 'shop-1' }, { name: 'shop-2' }] },
  { id: 'cl-2', name: 'store', nodes: [{ name: 'store-1' }, { name: 'store-$(id)' }] },
];

let api: StubApi;
let home: string;
beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), 'holdfast-laptop-'));
  await (api = new StubApi()).open();
  api.on('GET /v1/session', { body: { actor: 'token:alice', project: 'default', permissions: [] } });
});
afterEach(async () => {
  await api.close();
  rmSync(home, { recursive: true });
});

const start = (program: string, words: readonly string[], env: NodeJS.ProcessEnv, input?: string): Promise<Ended> =>
  new Promise((done) => {
    const child = execFile(program, words, { env: { HOME: home, ...env }, cwd: home, timeout: 90_000 }, (error, out, err) =>
      done({ code: error ? Number(error.code) : 0, out, err }),
    );
    child.stdin?.end(input);
  });

/** Poses as the platform, and reports each package, native module and program that is loaded or started. */
const poseAs = (platform: string): string => `
  import { registerHooks } from 'node:module';
  import { ChildProcess } from 'node:child_process';
  Object.defineProperty(process, 'platform', { value: '${platform}' });
  for (const name of ['getuid', 'geteuid']) process[name] = ${platform === 'win32' ? 'undefined' : '() => 501'};
  const note = (what) => what && console.error('uses', what);
  registerHooks({ load: (url, context, next) => (note(/node_modules\\/(?!commander\\/).*/.exec(url)?.[0]), next(url, context)) });
  process.dlopen = (_, file) => note(file);
  ChildProcess.prototype.spawn = ({ file }) => note(file);`;

it.each([
  ['darwin', 'Library/Application Support/holdfast'],
  ['win32', 'AppData/Roaming/holdfast'],
])('posing as %s with an empty PATH, commands that talk to the API load only commander and start no program', async (platform, folder) => {
  for (const noun of ['clusters', 'alerts', 'tokens', 'operations', 'hosts', 'members']) api.on(`GET /v1/${noun}`, { body: { items: [] } });
  api.on('POST /v1/clusters/shop/nodes', { status: 202, body: accepted() });
  const holdfast = (line: string, input?: string): Promise<Ended> =>
    start(process.execPath, ['--import', `data:text/javascript,${encodeURIComponent(poseAs(platform))}`, MAIN, ...line.split(' ')], { PATH: '' }, input);
  expect(await holdfast(`login ${api.url} --with-token --context prod`, 'hf_pat_alice')).toMatchObject({ code: 0, err: expect.not.stringContaining('uses') });
  expect(readdirSync(join(home, folder))).toEqual(['contexts.json']);
  const nouns = 'catalogue migrations backups proposals audit facts access credentials machines completion context'.split(' ');
  const lists = ['clusters', 'alerts', 'tokens', 'operations', 'hosts', 'members'].map((noun) => `${noun} list`);
  for (const line of ['--help', 'whoami', 'nodes add shop', ...lists, ...nouns.map((noun) => `help ${noun}`)]) {
    expect({ line, ...(await holdfast(`--context prod ${line}`)) }).toMatchObject({ line, code: 0, err: expect.not.stringContaining('uses') });
  }
  expect(api.seen.every(({ headers }) => headers.authorization === 'Bearer hf_pat_alice')).toBe(true);
});

describe('completion', () => {
  const complete = async (line: string): Promise<string[]> => (await api.holdfast(['__complete', ...line.split(' ')])).out.match(/^[^\t\n]+/gm) ?? [];
  beforeEach(() => api.on('GET /v1/clusters', { body: { items: CLUSTERS } }));

  it.each([
    ['clu', ['clusters']],
    ['--json clusters dep', ['deploy']],
    ['help backups rest', ['restore']],
    ['clusters describe ', ['shop', 'store']],
    ['nodes promote s', ['shop-1', 'shop-2', 'store-1']],
    ['clusters move-endpoint shop --to ', ['shop-1', 'shop-2']],
    ['nodes logs shop-1 --level=w', ['--level=warning']],
    ['nodes promote shop-1 --plan-o', ['--plan-only']],
    ['backups configure shop ', ['s3', 'borg', 'local']],
    ['clusters deploy ', []],
  ])('of `%s` offers %j', async (line, words) => expect(await complete(line)).toEqual(words));

  it('offers no names, and no error, if the API does not answer at once', async () => {
    api.on('GET /v1/clusters', { silent: true });
    const began = performance.now();
    expect(await api.holdfast(['__complete', 'clusters', 'show', ''])).toEqual({ code: 0, out: '', err: '' });
    expect(performance.now() - began).toBeLessThan(5_000);
  });

  // Types a line with Tab into the shell on a terminal. The line then runs as `echo`, which shows what it was completed to.
  const TYPIST = `
import os, pty, sys
pid, terminal = pty.fork()
if pid == 0: os.execvp(sys.argv[2], sys.argv[2:])
def read_until(word, seen=b''):
    while word not in seen: seen += os.read(terminal, 4096)
os.write(terminal, sys.argv[1].encode() + b'; printf "%s-%s" set up\\n')
read_until(b'set-up')
os.write(terminal, b'holdfast clu\\tsho\\tsto\\t--proj\\t\\x01echo \\x05> typed\\nholdfast nodes logs shop-1 --level=w\\t\\x01echo \\x05>> typed; printf "%s-%s" all done\\n')
read_until(b'all-done')
`;

  for (const [shell, setUp, ...options] of [
    ['bash', 'eval "$(holdfast completion bash)"', '--norc'],
    ['zsh', 'bindkey -e; autoload -U compinit; compinit -u -D; eval "$(holdfast completion zsh)"', '-f'],
    ['fish', 'holdfast completion fish | source', '--no-config'],
  ] as const) {
    it(`works in ${shell}`, async () => {
      await installMissing({ [shell]: shell });
      writeFileSync(join(home, 'holdfast'), `#!/bin/sh\nexec '${process.execPath}' '${MAIN}' "$@"\n`, { mode: 0o755 });
      const env = { PATH: `${home}:${process.env['PATH']}`, TERM: 'xterm', HOLDFAST_API_URL: api.url, HOLDFAST_HOME: home };
      expect(await start('python3', ['-c', TYPIST, setUp, shell, ...options], env)).toMatchObject({ code: 0 });
      expect(readFileSync(join(home, 'typed'), 'utf8')).toBe('holdfast clusters show store --project\nholdfast nodes logs shop-1 --level=warning\n');
    });
  }
});
