// The account and the locks that Holdfast creates as root, in a mount namespace.
import { execFileSync } from 'node:child_process';
import { describe, expect, it } from '@jest/globals';
import { readScript } from '@holdfast/infra/scripts';
import { HOST_KEY } from '../../infra/src/providers/cloud/machine-boot.js';
import { preparation, SERVICES_PATH } from '../../infra/src/providers/debian/machine-scripts.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';

const FENCING_FUNCTIONS = readScript(import.meta.url, '../../infra/src/providers/debian/scripts/fencing.pl');

/** Takes the lock of the password file, and releases it once both programs wait for that or for each other. */
const RACE = `
import fcntl, subprocess, sys, time
with open('/etc/.pwd.lock', 'w') as lock:
    fcntl.lockf(lock, fcntl.LOCK_EX)
    programs = [subprocess.Popen(sys.argv[1:]) for _ in range(2)]
    while open('/proc/locks').read().count('->') < 2 and all(each.poll() is None for each in programs):
        time.sleep(0.02)
sys.exit(max(each.wait() for each in programs))`;

/** All changes stay in the mount namespace. */
const ON_A_NEW_SERVER = `
mount -t tmpfs none /run
mkdir /run/repository
mount --rbind . /run/repository
cd /run/repository
for folder in /var/lib /var/log; do mount -t tmpfs none $folder; done
for folder in /etc /usr/local/lib; do
  mkdir -p /run/upper$folder /run/work$folder
  mount -t overlay -o lowerdir=$folder,upperdir=/run/upper$folder,workdir=/run/work$folder none $folder
done
sed -i '/^holdfast:/d' /etc/passwd /etc/shadow /etc/group /etc/gshadow
mkdir /run/bin
printf '#!/bin/sh\\n%s "$@" && echo created >> /run/created\\n' "$(command -v useradd)" > /run/bin/useradd
# As if the other program had made each folder a moment earlier.
printf '#!/bin/sh\\n/bin/mkdir "$@"; /bin/mkdir "$@"\\n' > /run/bin/mkdir
PATH=/run/bin:$PATH
chmod +x /run/bin/*`;

const onNewServer = (script: string, ...args: string[]) => {
  const argv = ['--mount', '--pid', '--kill-child', '--mount-proc', 'sh', '-ec', `${ON_A_NEW_SERVER}\n${script}`, 'sh', ...args];
  return execFileSync('unshare', argv, { cwd: REPOSITORY_ROOT, encoding: 'utf8', stdio: 'pipe', timeout: 60_000, killSignal: 'SIGKILL' });
};

describe('two programs that need the account at once', () => {
  it.each([
    ["Holdfast's own host", [process.execPath, '--eval', "require('./infra/dist/toolchain/index.js').unprivilegedUser()"]],
    ['a server', ['sh', '-c', preparation()]],
  ])('create it once on %s', (_, program) => {
    expect(onNewServer('python3 -c "$@"; cat /run/created; stat -c %a /run/holdfast-account.lock', RACE, ...program)).toBe('created\n600\n');
  });

  it('wait for its group, which useradd writes after the user', () => {
    const script = `exec 8> /run/holdfast-account.lock; flock 8; useradd --system --no-user-group holdfast
      (set +e; sh -c "$1"; echo $? > /run/ended) 8>&- &
      until [ -e /run/ended ] || grep -qsx flock /proc/[0-9]*/comm; do sleep 0.02; done
      groupadd --system holdfast; flock -u 8; wait; cat /run/ended`;
    expect(onNewServer(script, preparation())).toBe('0\n');
  });
});

it("no other user can open root's locks, and so block services or fencing", () => {
  const script = `umask 022; sh -c "$1"; sh ${SERVICES_PATH} true a; perl -e "$2 record_token(1)"; sh -c "$3" sh use
    find /run/holdfast* /var/lib -name '*.lock' -printf '%m %f\\n' | sort`;
  const untilLocked = HOST_KEY.replace(/flock .*/, '$&; exit');
  expect(onNewServer(script, preparation(), FENCING_FUNCTIONS, untilLocked).trim().split('\n')).toEqual(
    ['fencing-token', 'holdfast-account', 'holdfast-boot', 'holdfast-services'].map((name) => `600 ${name}.lock`),
  );
});
