import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MEMBER, MEMBER_UNITS } from '@holdfast/infra/member';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { allEnded } from '@holdfast/infra/waiting';
import type { PartName } from '../../services/cli/src/stack/part.js';
import type { TestApi } from '../support/api-client.js';
import { outputOf } from '../support/installed-package.js';
import { VERSIONS } from '../support/ssh-cluster.js';
import type { SshContainers } from '../support/ssh-containers.js';
import { ThreeServers } from '../support/three-servers.js';
import type { Violation } from './history.js';
import { crashesIn, type Site, type SiteOptions, type StoreReader } from './site.js';
import { StoreClients } from './store-clients.js';

const NAME = 'shop';
/** Holdfast counts as whole only if it has taken a write this recently. */
const RECENT_MS = 3_000;
export const SECRETS_KEY = `${MEMBER.home}/keys/secrets.key`;

/** Holdfast runs on the cluster's three servers. */
export class SharedSite implements Site {
  readonly name = NAME;
  readonly containers: SshContainers;
  readonly addresses: readonly string[];
  readonly api: TestApi;

  private constructor(
    readonly scene: ThreeServers,
    readonly clients: StoreClients,
  ) {
    [this.containers, this.addresses, this.api] = [scene.containers, scene.addresses, scene.api];
  }

  /** @param whileIdle runs after the deployment, before there is any client */
  static async start({ engine, addressOn }: SiteOptions, whileIdle?: (scene: ThreeServers) => Promise<void>): Promise<SharedSite> {
    const scene = await ThreeServers.start({ engine, env: { HOLDFAST_DEFAULT_BACKUPS: 'no', HOLDFAST_MAKER_SOURCES: 'no' } });
    try {
      const shape = { engine, version: VERSIONS[engine], mode: 'primary-replica', nodes: 3, replication: 'sync' };
      const input = { name: NAME, provider: 'ssh', address: scene.containers.spareAddress(), addressOn, ...shape };
      outputOf(await scene.cli('operations', 'watch', await scene.api.accepted('POST', '/clusters', input)));
      await whileIdle?.(scene);
      return new SharedSite(scene, await StoreClients.start(scene));
    } catch (cause) {
      const evidence = await scene.evidence();
      await scene.stop();
      throw new Error(`${String(cause)}\n${evidence}`, { cause });
    }
  }

  /** The address of the server on which the store leads, or has last led. */
  get leader(): string {
    const { leader } = this.clients;
    if (leader === undefined) throw new Error("Holdfast's store has not taken a write yet.");
    return leader;
  }

  read<T>(query: (store: StoreReader) => Promise<T>): Promise<T> {
    return this.clients.atLeader(({ events }) => query(events));
  }

  secret(reference: string): Promise<string> {
    return this.clients.atLeader(async ({ address, events }) => {
      const key = Buffer.from(await this.containers.inside(address, 'base64', SECRETS_KEY), 'base64');
      return new PostgresSecrets(events.pool, key).get(reference);
    });
  }

  /** Kills all services of the leader, and also its store if that is named. A server that is off or paused has nothing to kill. */
  async restart(parts: readonly PartName[]): Promise<void> {
    const { leader, containers } = this;
    const units = [MEMBER_UNITS.services, ...(parts.includes('event-store') ? [MEMBER_UNITS.store] : [])];
    await containers.inside(leader, 'systemctl', 'kill', '--signal=KILL', ...units).catch((problem: unknown) => {
      if (!/is paused|is not running|is restarting|connect to bus/.test(String(problem))) throw problem;
    });
  }

  async crashes(): Promise<string[]> {
    const logs = await allEnded(this.addresses.map((address) => this.containers.inside(address, 'journalctl', '--utc', '--unit', MEMBER_UNITS.services)));
    return logs.flatMap(crashesIn);
  }

  async damage(): Promise<string | undefined> {
    if (!this.clients.haveWrittenSince(performance.now() - RECENT_MS)) return 'Holdfast takes no writes';
    const { status, body } = await this.api.get('/control-plane');
    const isWhole = status === 200 && (body['members'] as readonly { problem?: string }[]).every(({ problem }) => problem === undefined);
    return isWhole ? undefined : `Holdfast is not whole: ${JSON.stringify(body['members'] ?? body)}`;
  }

  violations(): Promise<Violation[]> {
    return this.clients.violations();
  }

  async saveLogs(folder: string): Promise<void> {
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, 'history.jsonl'), [...this.clients.rows, ...this.clients.events].map((attempt) => `${JSON.stringify(attempt)}\n`).join(''));
    for (const address of this.addresses) {
      const logs = await this.containers.inside(address, 'sh', '-c', `tail -v -c 2M ${MEMBER.home}/log/*`).catch(String);
      writeFileSync(join(folder, `${address}.log`), `Resets by the watchdog: ${this.scene.watchdogs.get(address)?.resets}\n${logs}\n`);
    }
  }

  stop(): Promise<void> {
    return this.clients.stop().finally(() => this.scene.stop());
  }
}
