import { createHash, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { exclusively } from '@holdfast/infra/providers/debian';
import { MACHINE_IMAGE } from '@holdfast/infra/providers/docker';
import { toolsDirectory } from '../../support/event-store-server.js';
import { loadMachineImage } from '../../support/machine-image-cache.js';
import { dockerAt } from '../../support/ssh-containers.js';
import { installScript } from '../../support/ssh-images.js';
import { chosenSystem, systemImage, systemNamed } from '../../support/system-images.js';

const LOCK_WAIT_MS = 1_200_000;

/** No metadata service is asked. Network, disk and package sources are not cloud-init's to change in a container. */
const CLOUD_INIT = `datasource_list: [ NoCloud ]
network: { config: disabled }
growpart: { mode: "off" }
resize_rootfs: false
locale: false
apt: { preserve_sources_list: true }`;

const SCRIPT = `set -eu
apt-get -q -y -o Acquire::Retries=3 install --no-install-recommends cloud-init
echo '${CLOUD_INIT}' > /etc/cloud/cloud.cfg.d/99_test.cfg
systemctl --quiet mask systemd-networkd-wait-online.service networking.service apt-daily.timer apt-daily-upgrade.timer fstrim.timer
apt-get clean
: > /etc/machine-id`;

/** Returns the image of HOLDFAST_TEST_SYSTEM with cloud-init. It is built once, and kept among the tools for other Docker daemons. */
export const cloudImage = async (socketPath: string, preinstalled: string | undefined): Promise<string> => {
  const docker = dockerAt(socketPath);
  const system = chosenSystem();
  const engine = preinstalled && installScript(preinstalled).replaceAll(/(?<=postgresql-(?:client-)?)\d+/g, systemNamed(system).postgresql);
  const script = ['apt-get -q -o Acquire::Retries=3 update', engine, SCRIPT].join('\n');
  const digest = createHash('sha256').update(MACHINE_IMAGE).update(script).digest('hex').slice(0, 12);
  const kind = `${system}-${preinstalled ?? 'plain'}`;
  const image = `holdfast-test-cloud-${kind}:${digest}`;
  const file = join(toolsDirectory(), 'cloud-images', kind, `${digest}.tar`);
  const build = async (): Promise<void> => {
    if ((await docker('images', '--quiet', MACHINE_IMAGE)) === '') await loadMachineImage(socketPath);
    const base = await systemImage(system, socketPath);
    const name = `holdfast-image-${randomBytes(4).toString('hex')}`;
    await rm(dirname(file), { recursive: true, force: true });
    await mkdir(dirname(file), { recursive: true });
    try {
      await docker('run', '--name', name, '--label', `holdfast.test-folder=${tmpdir()}`, '--network', 'host', base, 'sh', '-c', script);
      await docker('export', '--output', `${file}.files`, name);
    } finally {
      await docker('rm', '--force', name);
    }
    // As one layer it lacks the base's downloads, and loads faster.
    await docker('import', `${file}.files`, image);
    await docker('save', '--output', `${file}.files`, image);
    await rename(`${file}.files`, file);
  };
  await exclusively(`image ${image}`, LOCK_WAIT_MS, async () => {
    if ((await docker('images', '--quiet', image)) !== '') return;
    await (existsSync(file) ? docker('load', '--input', file) : build());
  });
  return image;
};
