// Images of the operating systems that hosts may have. Each is the one before it, upgraded from this computer's Debian mirror.
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { buildMachineImage } from '@holdfast/infra/providers/docker';
import { debianSuite } from '@holdfast/infra/toolchain';
import { toolsDirectory } from './event-store-server.js';

const run = promisify(execFile);
const BUILD_MS = 900_000;
const APT = 'apt-get -q -y -o Acquire::Retries=3 -o Dpkg::Options::=--force-confold --no-install-recommends';

/**
 * systemd 258 dropped version 1 of control groups. On a computer that has both versions, the container gets its own
 * subtree of version 2. It never starts in the root group, which systemd would take over.
 */
export const INIT = `[ "$(stat -fc %T /sys/fs/cgroup)" != cgroup2fs ] || exec /sbin/init
grep -q '^0::/.' /proc/self/cgroup || { echo 'This image needs a control group of version 2.' >&2; exit 1; }
exec unshare --cgroup sh -c 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec /sbin/init'`;

/** As on Ubuntu: uutils and sudo-rs under the usual names (26.04), and needrestart without questions (24.04 and later). */
const LIKE_UBUNTU = `${APT} install rust-coreutils sudo-rs needrestart
replace() { dpkg-divert --quiet --local --no-rename --divert "$1.replaced" --add "$1"; ln -sfn "$2" "$1"; }
for program in /usr/lib/cargo/bin/coreutils/*; do
  usual="/usr/bin/\${program##*/}"
  if grep -qxF "$usual" /var/lib/dpkg/info/coreutils.list; then replace "$usual" "$program"; fi
done
replace /usr/bin/sudo /usr/bin/sudo-rs
date --version | grep uutils
sudo --version | grep sudo-rs
echo '$nrconf{restart} = "a";' > /etc/needrestart/conf.d/automatic.conf`;

interface System {
  /** The major version of PostgreSQL in its own sources. */
  readonly postgresql: string;
  readonly upgrade?: { readonly from: string; readonly suite: string; readonly changes?: string };
}

const SYSTEMS: Readonly<Record<string, System>> = {
  'debian-12': { postgresql: '15' },
  'debian-13': { postgresql: '17', upgrade: { from: 'debian-12', suite: 'trixie' } },
  'like-ubuntu': { postgresql: '18', upgrade: { from: 'debian-13', suite: 'forky', changes: LIKE_UBUNTU } },
};

/** The name of the system that HOLDFAST_TEST_SYSTEM chooses. */
export const chosenSystem = (): string => process.env['HOLDFAST_TEST_SYSTEM'] ?? 'debian-12';

export const systemNamed = (name: string): System => {
  const system = SYSTEMS[name];
  if (system === undefined) throw new Error(`There is no system ${name}. Set HOLDFAST_TEST_SYSTEM to one of ${Object.keys(SYSTEMS).join(', ')}.`);
  return system;
};

const upgradeScript = (source: string, postgresql: string, changes: string): string => `set -eu
rm -f /etc/apt/sources.list.d/*
echo '${source}' > /etc/apt/sources.list
${APT} clean
${APT} -o APT::Update::Error-Mode=any update
${APT} dist-upgrade
${APT} autoremove --purge
${changes}
${APT} clean
${APT} --download-only install haproxy postgresql-${postgresql}
rm -f /etc/ssh/ssh_host_* /var/lib/dbus/machine-id
: > /etc/machine-id`;

/** Builds the image unless this Docker has it, which takes a few minutes, and returns its tag. */
export const systemImage = async (name: string, socketPath: string): Promise<string> => {
  const { upgrade, postgresql } = systemNamed(name);
  if (upgrade === undefined) {
    return buildMachineImage({ recipes: PACKAGE_RECIPES, tools: toolsDirectory(), report: () => undefined, socketPath });
  }
  const source = (await debianSuite(upgrade.suite)).replace(/\[.*\] /, '');
  const dockerfile = [
    `FROM ${await systemImage(upgrade.from, socketPath)}`,
    `RUN ${JSON.stringify(['sh', '-c', upgradeScript(source, postgresql, upgrade.changes ?? '')])}`,
    `CMD ${JSON.stringify(['sh', '-c', INIT])}`,
  ].join('\n');
  const tag = `holdfast-test-${name}:${createHash('sha256').update(dockerfile).digest('hex').slice(0, 12)}`;
  const host = ['--host', `unix://${socketPath}`];
  if ((await run('docker', [...host, 'images', '--quiet', tag])).stdout !== '') return tag;
  const options = { timeout: BUILD_MS, maxBuffer: 16 * 1024 * 1024, env: { ...process.env, DOCKER_BUILDKIT: '0' } };
  const building = run('docker', [...host, 'build', '--force-rm', '--network', 'host', '--tag', tag, '-'], options);
  building.child.stdin?.end(dockerfile);
  await building.catch((problem: Error & { stdout?: string }) => {
    throw new Error(`The image of ${name} could not be built.\n${problem.stdout?.slice(-3000)}`, { cause: problem });
  });
  return tag;
};
