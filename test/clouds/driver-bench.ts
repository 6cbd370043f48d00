import { randomBytes } from 'node:crypto';
import { CLOUD_RESOURCE_KINDS, CLUSTER_LABEL, INSTALLATION_LABEL } from '@holdfast/domain';
import type { Cloud, CloudCredentials, CloudLabels, CloudServer, CloudSite, ServerOrder, SiteOrder } from '@holdfast/domain';
import { poll } from '../../infra/src/providers/cloud/reading.js';
import type { CloudAccess } from '../../infra/src/providers/cloud/cloud-access.js';
import type { HeldResource, TestCloud } from './server/types.js';

export type OpenDriver = (access: CloudAccess) => Cloud;

export interface TestSite extends SiteOrder {
  readonly site: CloudSite;
}

export const newPublicKey = (): string => `ssh-ed25519 ${Buffer.concat([Buffer.from('\0\0\0\x0bssh-ed25519\0\0\0\x20'), randomBytes(32)]).toString('base64')}`;

export const times = <T>(count: number, make: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, index) => make(index)));

/** One installation with its driver, on a test cloud. */
export class DriverBench {
  readonly labels: CloudLabels;
  readonly driver: Cloud;
  readonly region: string;
  credentials: CloudCredentials;

  constructor(
    readonly cloud: TestCloud,
    open: OpenDriver,
    readonly installation: string = randomBytes(8).toString('hex'),
  ) {
    this.labels = { [INSTALLATION_LABEL]: installation };
    this.region = cloud.front.example.region;
    this.credentials = cloud.front.credentials.first;
    this.driver = open({ credentials: async () => this.credentials, endpoint: cloud.endpoint, time: cloud.time });
  }

  siteOrder(cluster: string): SiteOrder {
    const name = `holdfast-${this.installation}-${cluster}`;
    const labels = { ...this.labels, [CLUSTER_LABEL]: cluster };
    return { region: this.region, name, labels, publicKey: newPublicKey(), tcpPorts: [22, 5432], udpPorts: [4747], debianRelease: 13 };
  }

  async site(cluster = 'shop', changes: Partial<SiteOrder> = {}): Promise<TestSite> {
    const order = { ...this.siteOrder(cluster), ...changes };
    return { ...order, site: await this.driver.ensureSite(order) };
  }

  serverOrder({ region, site, labels }: TestSite, index = 0): ServerOrder {
    return {
      region,
      site,
      zone: site.zones[index % site.zones.length],
      name: `node-${index}-${randomBytes(6).toString('hex')}`,
      labels: { ...labels, 'holdfast-machine': `node-${index}` },
      size: this.cloud.front.example.size,
      diskBytes: 20 * 2 ** 30,
      userData: '#cloud-config\n{}\n',
    };
  }

  async server(site: TestSite, index = 0): Promise<CloudServer> {
    return this.driver.awaitServer(await this.driver.createServer(this.serverOrder(site, index)));
  }

  async held(kind?: HeldResource['kind']): Promise<HeldResource[]> {
    return (await this.cloud.front.held()).filter((resource) => kind === undefined || resource.kind === kind);
  }

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    await poll(this.cloud.time, { what, patienceMs: 900_000 }, async () => (await holds()) || undefined);
  }

  async removeAll(labels: CloudLabels = this.labels): Promise<void> {
    const found = await this.driver.findResources(undefined, labels);
    for (const kind of CLOUD_RESOURCE_KINDS) await Promise.all(found.filter((one) => one.kind === kind).map((one) => this.driver.remove(one)));
  }
}
