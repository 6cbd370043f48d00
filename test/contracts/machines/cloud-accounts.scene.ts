import { randomUUID } from 'node:crypto';
import { holdingsStream, type CloudCredentials, type CloudRef, type HoldingsEvent } from '@holdfast/domain';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { siteName } from '../../../infra/src/providers/cloud/labels.js';
import { startTestCloud } from '../../clouds/server/index.js';
import type { CloudName, TestCloud } from '../../clouds/server/types.js';
import { ApiHarness, SECRETS_KEY, type Reply } from '../api/api.harness.js';
import type { Headers } from '../api/api.people-support.js';

type Standing = 'in-use' | 'quarantined' | 'unknown' | 'of-another-installation';

const publicKey = (): string => `ssh-ed25519 ${Buffer.from(`\0\0\0\x0bssh-ed25519\0\0\0 ${randomUUID().slice(4)}`).toString('base64')}`;

/** The real API and driver on a test cloud whose machines are records. There is no worker. */
export class AccountScene {
  readonly secrets: PostgresSecrets;

  private constructor(
    readonly provider: CloudName,
    readonly cloud: TestCloud,
    readonly api: ApiHarness,
  ) {
    this.secrets = new PostgresSecrets(api.store.pool, SECRETS_KEY);
  }

  static async open(provider: CloudName, others: Record<string, () => Promise<string[]>> = {}): Promise<AccountScene> {
    const cloud = await startTestCloud(provider, { machines: 'records', speed: 100 });
    const api = await ApiHarness.open({ versionSources: { ...others, [provider]: async () => ['18'] } }, cloud);
    api.project();
    return new AccountScene(provider, cloud, api);
  }

  async close(): Promise<void> {
    await Promise.all([this.api.close(), this.cloud.stop()]);
  }

  add(name: string, credentials: CloudCredentials = this.cloud.front.credentials.first, caller: Headers = {}): Promise<Reply> {
    return this.api.post('/cloud-accounts', { name, provider: this.provider, credentials }, caller);
  }

  /** Creates a server with its site, and records of it what the provider would. */
  async server(accountId: string, clusterId: string, standing: Standing): Promise<CloudRef & { name: string }> {
    const driver = await this.api.dependencies.clouds.accounts.open(accountId);
    const { region, size } = this.cloud.front.example;
    const ours = await siteName(this.secrets, clusterId, region);
    const other = 'f'.repeat(16);
    const theirs = { region, name: `holdfast-${other}-${clusterId}`, labels: { ...ours.labels, 'holdfast-installation': other } };
    const named = standing === 'of-another-installation' ? theirs : ours;
    const site = await driver.ensureSite({ ...named, publicKey: publicKey(), tcpPorts: [22], udpPorts: [], debianRelease: 13 });
    const [name, diskBytes, at] = [`${standing}-server`, 20 * 1024 ** 3, new Date().toISOString()];
    const server = await driver.createServer({ region, zone: site.zones[0], site, name, labels: named.labels, size, diskBytes, userData: '#cloud-config\n' });
    await driver.awaitServer(server);
    if (standing === 'unknown') await driver.power(server, 'off');
    const order = { clusterId, orderId: standing, name };
    if (standing === 'in-use' || standing === 'quarantined') {
      const wish = { accountId, region, size, publicPorts: [], provider: this.provider, machineId: `${clusterId}-n1`, diskBytes, orderedAt: at };
      await this.record({ type: 'CloudMachineOrdered', data: { ...order, ...wish, debianRelease: 13 } });
      await this.record({ type: 'CloudServerRequested', data: { ...order, request: { site, at } } });
      await this.record({ type: 'CloudServerCreated', data: { ...order, server } });
    }
    if (standing === 'quarantined') await this.record({ type: 'CloudMachineQuarantined', data: { ...order, at } });
    return { ...server, name };
  }

  async record(event: HoldingsEvent): Promise<void> {
    const meta = { actor: 'system:test', correlationId: 'test' };
    await this.api.store.append(holdingsStream(event.data.clusterId), 'any', [{ id: randomUUID(), ...event, schemaVersion: 1, meta }]);
  }

  /** The names of the servers that the cloud really has. */
  async servers(): Promise<string[]> {
    return (await this.cloud.front.held()).flatMap(({ kind, name }) => (kind === 'server' ? [name] : [])).sort();
  }
}
