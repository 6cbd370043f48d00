// The rules of scripts/fencing.pl, through both programs that start commands.
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { machineToken, STALE_TOKEN_WORDS, TOKEN_PATH } from './fencing.js';
import { OWN_CODE_LINE, RUNNER_EXIT_CODES } from './machine-scripts.js';
import { ScratchMachine, until } from './scratch-machine.test-support.js';
import { frame } from './short-commands.js';

jest.setTimeout(60_000);

/** A scope is a folder that lists one process. */
const SYSTEMD_RUN = `[ "$1" != --version ] || exec echo systemd 252
until [ "$1" = -- ]; do case $1 in --unit=*) scope=$ROOT/sys/fs/cgroup/\${1#*=} ;; esac; shift; done
shift; mkdir -p "$scope"; echo $$ > "$scope/cgroup.procs"; exec "$@"`;
const SYSTEMCTL = `[ "$1" != show ] || exec echo "/$4"
list=$ROOT/sys/fs/cgroup/$4/cgroup.procs; read -r pid < "$list" && grep -qsF "$ROOT" "/proc/$pid/environ" && kill -KILL "$pid"; : > "$list"`;
/** Runs until it is released or its parent is gone. */
const WAIT = ': > started; while [ ! -e released ] && kill -0 $PPID; do sleep 0.02; done';

let machine: ScratchMachine;
let systemd: Server;
let scopes = 0;
beforeEach(async () => {
  machine = new ScratchMachine();
  for (const name of ['runner.pl', 'session.pl']) machine.install(name);
  machine.standIn('systemd-run', SYSTEMD_RUN);
  machine.standIn('systemctl', SYSTEMCTL);
  systemd = createServer().listen(`${machine.root}/run/systemd/private`);
  await once(systemd, 'listening');
});
afterEach(async () => {
  systemd.close();
  await machine.remove();
});

const starting = () => [frame('E', Buffer.from(`PATH=${machine.env.PATH}\0ROOT=${machine.root}\0`)), frame('C')];

const inRunner = async (token: string, shell: string, user = '-') => {
  const { child, ended } = machine.start('runner.pl', `scope-${++scopes}`, token, user, '60', '1000', machine.root, 'sh', '-c', shell);
  child.stdin.write(Buffer.concat(starting()));
  const { code, stderr } = await ended;
  return { code, said: stderr };
};

const inSession = async (token: string, shell: string, user = '-') => {
  const { child, said } = machine.start('session.pl');
  child.stdin.write(Buffer.concat([frame('J', Buffer.from([token, user, machine.root, 'sh', '-c', shell].join('\0'))), ...starting()]));
  await until(() => /[XF]\0\0\0/.test(said.stdout));
  return { code: Number(/X\0\0\0.(\d+)/.exec(said.stdout)?.[1] ?? RUNNER_EXIT_CODES.notStarted), said: said.stdout };
};

const refusal = (words: string) => ({ code: RUNNER_EXIT_CODES.notStarted, said: expect.stringContaining(words) });
const hasStarted = () => until(() => machine.read('started') !== undefined);
const marks = () => readdirSync(`${machine.root}/run/holdfast-fencing`);

describe.each([
  ['the runner', inRunner, inSession],
  ['a session', inSession, inRunner],
])('a command of %s', (_, run, runInOther) => {
  const inLastEpoch = (fencingToken: number) => String(machineToken({ fencingToken, epoch: 900 }));

  it.each([
    ['9', '10'],
    [inLastEpoch(1), inLastEpoch(2)],
  ])('is refused with token %s after %s, but not without a token', async (older, newer) => {
    for (const token of [older, newer, newer, '-']) expect(await run(token, 'true')).toMatchObject({ code: 0 });
    expect(await run(older, ': > ran')).toEqual(refusal(`${STALE_TOKEN_WORDS} ${newer}`));
    expect([machine.read('ran'), machine.read(TOKEN_PATH), marks()]).toEqual([undefined, `${newer}\n`, []]);
  });

  it('is killed before one with a newer token starts', async () => {
    const older = run('1', WAIT);
    await hasStarted();
    expect([await runInOther('2', ': > released'), await older]).toMatchObject([{ code: 0 }, { code: 137 }]);
  });

  it.each(['2', '-'])('with token %s runs on beside one with token 2', async (token) => {
    const first = run(token, WAIT);
    await hasStarted();
    expect([await runInOther('2', ': > released'), await first]).toMatchObject([{ code: 0 }, { code: 0 }]);
  });

  it('is refused if a newer token arrives while it starts', async () => {
    machine.standIn('setpriv', `echo 2 > "$ROOT${TOKEN_PATH}"; shift 4; exec "$@"`);
    expect(await run('1', ': > ran', 'holdfast')).toEqual(refusal(`${STALE_TOKEN_WORDS} 2`));
    expect(machine.read('ran')).toBeUndefined();
  });

  it.each(['*.new', '*/holdfast'])('does not start unless %s has reached the disk', async (path) => {
    machine.standIn('sync', `case $2 in ${path}) exit 1 ;; esac`);
    expect(await run('1', ': > ran')).toEqual(refusal('the token cannot be written to the disk'));
    expect(machine.read('ran')).toBeUndefined();
  });
});

it('a process that only has the number of an older command is spared', async () => {
  const other = inSession('-', `echo $$ > pid; ${WAIT}`);
  await hasStarted();
  machine.write(`/run/holdfast-fencing/1.group.${Number(machine.read('pid'))}.1`, '');
  expect([await inSession('2', ': > released'), await other, marks()]).toMatchObject([{ code: 0 }, { code: 0 }, []]);
});

it("the runner marks a command's exit code that would mean a lost connection", async () => {
  expect(await inRunner('-', `exit ${RUNNER_EXIT_CODES.unheard}`)).toEqual({ code: RUNNER_EXIT_CODES.unheard, said: `${OWN_CODE_LINE}\n` });
});
