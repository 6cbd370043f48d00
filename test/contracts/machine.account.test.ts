// The system account is created once, also when two programs need it at the same moment. Needs root.
import { execFileSync } from 'node:child_process';
import { describe, expect, it } from '@jest/globals';
import { preparation } from '../../infra/src/providers/debian/machine-scripts.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';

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
for folder in /run /var/lib /var/log; do mount -t tmpfs none $folder; done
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
chmod +x /run/bin/*
python3 -c "$@"
cat /run/created`;

describe('two programs that need the account at once', () => {
  it.each([
    ["Holdfast's own host", [process.execPath, '--eval', "require('./infra/dist/toolchain/index.js').unprivilegedUser()"]],
    ['a server', ['sh', '-c', preparation()]],
  ])('create it once on %s', (_, program) => {
    const argv = ['--mount', '--pid', '--kill-child', '--mount-proc', 'sh', '-ec', ON_A_NEW_SERVER, 'sh', RACE, ...program];
    expect(execFileSync('unshare', argv, { cwd: REPOSITORY_ROOT, encoding: 'utf8', stdio: 'pipe', timeout: 60_000, killSignal: 'SIGKILL' })).toBe('created\n');
  });
});
