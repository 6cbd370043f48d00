// The script that follows the growth of a cloud's disk. Resizing a mounted ext4 needs a capability that root lacks in many containers.
// So it runs in User-mode Linux: a kernel that is an ordinary process, with this computer's programs and a file as its disk.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { afterAll, expect, it } from '@jest/globals';
import { GROW_FILE_SYSTEM } from '../../../infra/src/providers/cloud/machine-resizer.js';
import { installMissing } from '../../support/debian-packages.js';

const MIB = 1024 ** 2;
const folder = mkdtempSync(`${tmpdir()}/holdfast-disk-`);

/** Temporary files would go to the full disk, as on a cloud. The kernel ends with this script. */
const INIT = `#!/bin/sh
export PATH=/usr/sbin:/usr/bin TMPDIR=/mnt
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t tmpfs run /run; mountpoint -q /dev || mount -t devtmpfs dev /dev
mkfs.ext4 -q /dev/ubda1 && mount /dev/ubda1 /mnt && echo kept > /mnt/data && cat /dev/zero > /mnt/filler
for bytes in ${256 * MIB} ${192 * MIB} ${192 * MIB}; do
  sh ${folder}/grow /mnt $bytes
  echo "result $? $(cat /mnt/data) $(df --output=avail -m /mnt | tail -n 1)"
done
`;
const BOOT = `truncate -s 64M image && echo , | sfdisk -q --label gpt image && truncate -s 192M image && ulimit -c 0 &&
setsid -w timeout 200 linux.uml mem=128M quiet uml_dir=. ubd0=image root=/dev/root rootfstype=hostfs ro init="$PWD/init" con=null con0=null,fd:1 2>&1 | cat`;

afterAll(() => rmSync(folder, { recursive: true }));

it('extends a full, mounted partition with its file system once the disk has its size, and can be repeated', async () => {
  await installMissing({ growpart: 'cloud-guest-utils', sfdisk: 'fdisk', resize2fs: 'e2fsprogs', 'linux.uml': 'user-mode-linux' });
  writeFileSync(`${folder}/grow`, GROW_FILE_SYSTEM);
  writeFileSync(`${folder}/init`, INIT, { mode: 0o755 });
  const said = execFileSync('sh', ['-c', BOOT], { cwd: folder, stdio: 'pipe', encoding: 'utf8' });
  expect(said).toMatch(/No space left.*does not show its new size.*result 1 kept +0\s(?:.*result 0 kept +1\d\d\s){2}/s);
}, 600_000);
