import { createHash, randomBytes } from 'node:crypto';
import { tmpdir } from 'node:os';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { exclusively } from '@holdfast/infra/providers/debian';

/** Runs Docker's command line and returns its output. */
export type DockerCommand = (...argv: readonly string[]) => Promise<string>;

const LOCK_WAIT_MS = 600_000;
const INSTALL = 'apt-get -q -y -o Acquire::Retries=3 install --no-install-recommends';

/** Installs Debian's version of the engine as a deployment does: without starting its service or creating a database cluster. */
export const installScript = (software: string): string => {
  const recipe = PACKAGE_RECIPES.find((one) => one.software === software);
  if (recipe?.cached === undefined) throw new Error(`${software} cannot be preinstalled: its recipe names no packages of Debian.`);
  const { release = [], backports = [] } = recipe.cached;
  return [
    'set -eu',
    `systemctl --quiet mask haproxy.service ${recipe.units.join(' ')}`,
    'mkdir -p /etc/postgresql-common',
    "echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.conf",
    `${INSTALL} haproxy nftables ${release.join(' ')}`,
    ...(backports.length === 0 ? [] : [`. /etc/os-release && ${INSTALL} -t $VERSION_CODENAME-backports ${backports.join(' ')}`]),
    ': > /etc/machine-id',
  ].join('\n');
};

/** Returns an image like `base` that has the engine, HAProxy and nftables. It is built once for each Docker daemon. */
export const preinstalledImage = async (docker: DockerCommand, base: string, software: string): Promise<string> => {
  const script = installScript(software);
  const baseId = await docker('image', 'inspect', '--format', '{{.Id}}', base);
  const digest = createHash('sha256').update(baseId).update(script).digest('hex').slice(0, 12);
  const image = `holdfast-test-${software}:${digest}`;
  await exclusively(`image ${image}`, LOCK_WAIT_MS, async () => {
    if ((await docker('images', '--quiet', image)) !== '') return;
    const name = `holdfast-image-${randomBytes(4).toString('hex')}`;
    try {
      await docker('run', '--name', name, '--label', `holdfast.test-folder=${tmpdir()}`, '--network', 'host', base, 'sh', '-c', script);
      await docker('commit', '--change', 'CMD ["/sbin/init"]', '--change', 'LABEL holdfast.test-folder=', name, image);
    } finally {
      await docker('rm', '--force', name);
    }
  });
  return image;
};
