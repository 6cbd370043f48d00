// Holdfast with servers at two sites, and what a person does with the clusters there.
import { replicasOf } from '@holdfast/domain';
import { connectToPostgresql, startWriter, type Writer } from '../../services/cli/src/demo/write-gap.js';
import { clientUrl } from './client-url.js';
import { holdsSoon } from './holds-soon.js';
import { readCluster } from './read-cluster.js';
import { SITES, startSiteLink, type SiteLink, type SiteName } from './site-link.js';
import { startSshHosts, type SshHosts } from './ssh-cluster.js';
import type { TestStack } from './test-stack.js';

export const SETTLE_MS = 180_000;

export interface TwoSites extends Pick<SshHosts, 'stack' | 'containers' | 'stop'> {
  readonly link: SiteLink;
  /** They are registered with the label `site`, and have PostgreSQL 15. */
  readonly hosts: Readonly<Record<SiteName, readonly string[]>>;
}

/** Two hosts at each site, and Holdfast in the east. Needs a build, root and Docker. */
export const startTwoSites = async (env: Readonly<Record<string, string>> = {}): Promise<TwoSites> => {
  const servers = await startSshHosts({ hosts: 0, env });
  const [{ stack, containers }, hosts] = [servers, { east: [] as string[], west: [] as string[] }];
  let link: SiteLink | undefined;
  const stop = (): Promise<void> => servers.stop().finally(() => link?.stop());
  try {
    link = await startSiteLink(containers);
    for (const site of [...SITES, ...SITES]) {
      const { address } = await containers.start({ preinstalled: 'postgresql' });
      const added = await stack.api.post('/hosts', { address, privateKey: containers.privateKey, labels: { site } });
      const { body } = added.status === 201 ? await stack.api.post(`/hosts/${String(added.body['id'])}/check`) : added;
      if (body['status'] !== 'free') throw new Error(`The host ${address} cannot be used: ${JSON.stringify(body)}`);
      await link.place(address, site);
      hosts[site].push(address);
    }
  } catch (problem) {
    await stop();
    throw problem;
  }
  return { stack, containers, link, hosts, stop };
};

/** Runs a command line, and repeats it while a repair holds the cluster. Returns its output, and throws unless it succeeds. */
export const whenFree = async (stack: TestStack, line: string): Promise<string> => {
  let result = { exitCode: -1, stdout: '', stderr: '' };
  await holdsSoon(async () => {
    result = await stack.cli(...line.split(' '));
    if (result.stderr.includes('is busy with')) throw new Error(result.stderr);
  }, SETTLE_MS);
  if (result.exitCode !== 0) throw new Error(`${line} ended with ${result.exitCode}: ${result.stdout}${result.stderr}`);
  return result.stdout;
};

/** Waits until the clusters are healthy and idle, and a former source has rejoined. */
export const settled = (stack: TestStack, ...names: string[]): Promise<void> =>
  holdsSoon(async () => {
    for (const name of names) {
      const [{ health, operation }, cluster] = [(await stack.api.get(`/clusters/${name}`)).body, await readCluster(stack, name)];
      const unsettled = operation ?? cluster.standby?.former ?? replicasOf(cluster).find(({ status }) => status !== 'active');
      if (health?.['state'] !== 'healthy' || unsettled) throw new Error(`${name} does not settle: ${JSON.stringify({ health, unsettled })}`);
    }
  }, SETTLE_MS);

/** The read-write URL with the address of the endpoint's holder, also where the cluster has a DNS name. */
export const urlAt = async (stack: TestStack, name: string): Promise<string> => {
  const url = new URL(clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body));
  return Object.assign(url, { hostname: (await readCluster(stack, name)).endpoint?.address }).href;
};

/** A client on this computer that tries the other site after each error. */
export const writeToEither = async (stack: TestStack, names: readonly string[], table: string): Promise<Writer> => {
  const urls = await Promise.all(names.map((name) => urlAt(stack, name)));
  let tries = 0;
  return startWriter({ url: () => urls[tries++ % urls.length], table });
};

export const idsAt = async (url: string, table: string): Promise<number[]> => {
  const rows = await connectToPostgresql(url, table, 30_000);
  return (await rows.idsFrom(1).finally(() => rows.close())).map(Number);
};

/** Runs a shell script on a host, as a client at its site. `psql` there connects to the URL. */
export const clientOn = ({ containers }: TwoSites, host: string, url: string, script: string): Promise<string> => {
  const { hostname, port, username, password, pathname } = new URL(url);
  const login = {
    HOST: hostname,
    PORT: port,
    USER: username,
    PASSWORD: decodeURIComponent(password),
    DATABASE: pathname.slice(1),
    SSLMODE: 'require',
    CONNECT_TIMEOUT: '10',
  };
  return containers.inside(host, 'env', ...Object.entries(login).map(([name, value]) => `PG${name}=${value}`), 'sh', '-ec', script);
};

/** The time after which the plan of a forced switch gives up writes. Throws if it names none. */
export const lostSinceIn = (plan: string): number => {
  const [, since] = /acknowledged\s+after\s+(\S+Z)/.exec(plan) ?? [];
  if (since === undefined) throw new Error(`The plan does not say which writes are lost: ${plan}`);
  return Date.parse(since);
};
