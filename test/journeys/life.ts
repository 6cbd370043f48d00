import { setTimeout as delay } from 'node:timers/promises';
import { expect } from '@jest/globals';
import type { ClusterNode, ExistingCluster } from '@holdfast/domain';
import { checkOwnSecurity } from '../../services/cli/src/system/doctor-own-security.js';
import { subjectOf } from '../peers/subjects.js';
import type { Json } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { clusterIsAsFactsSay } from '../support/mode-truth.js';
import type { SecretSearch } from '../support/secret-search.js';
import { askerOf } from '../support/servers/index.js';
import type { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';
import { Application } from './application.js';
import { Capture } from './capture.js';
import { hasShards, isOfPeers, isSql } from './chapter.js';
import { differences, namedBy, type NamedChange } from './differences.js';
import { NODES_DIFFER, readInventory, type Inventory, type Login } from './inventory/index.js';
import { canonical } from './inventory/inventory.js';
import { NAME, PATIENCE_MS, type Operator } from './operator.js';
import type { Site } from './site.js';
import type { Journey } from './table.js';

const CATCH_UP_MS = 15_000;
const WORKER_START_MS = 60_000;

/** What chapters work with: the cluster, its clients, and its last inventory. */
export class Life {
  stage: 'nothing' | 'empty' | 'in-use' = 'nothing';
  /** What is wrong, but does not stop the chapter. */
  readonly findings: string[] = [];
  /** The logins that clients have. Where Holdfast knows the password, it shows it at `path`. */
  logins: (Login & { readonly path?: string })[] = [];
  readonly stack: TestStack;
  readonly application: Application;
  /** The application, and a second one where there is a pool. */
  readonly writers: Application[];
  readonly capture = new Capture(this);
  inventory: Inventory = {};
  /** The keys of objects that a chapter has dropped itself. */
  readonly dropped: RegExp[] = [];
  /** What the chapters `inspect` and `restore` go back to, between two writes. */
  restorePoint: { readonly before: number; readonly point: { at?: string; backup?: string }; readonly after: number } | undefined;

  constructor(
    readonly journey: Journey,
    readonly site: Site,
    readonly operator: Operator,
    readonly secrets: SecretSearch,
  ) {
    this.stack = site.stack;
    this.application = new Application(this.stack, journey, 'written');
    this.writers = [this.application];
  }

  cluster(name = NAME): Promise<ExistingCluster> {
    return readCluster(this.stack, name);
  }

  /** The oldest node that takes writes. */
  async primary(): Promise<ClusterNode> {
    return (await this.cluster()).nodes.find(({ role }) => !role.endsWith('replica'))!;
  }

  /** A replica of that node, or else the newest member. */
  async replica(): Promise<ClusterNode> {
    const [{ nodes }, { shard }] = [await this.cluster(), await this.primary()];
    return nodes.find((node) => node.role.endsWith('replica') && node.shard === shard) ?? nodes.at(-1)!;
  }

  /** The application's rows on one server, read with the URL and the authority that Holdfast shows. */
  async rowsAt(host: string): Promise<number[]> {
    const url = Object.assign(new URL(clientUrl(await this.operator.get('/credentials'))), { host });
    const rows = await askerOf(this.journey.engine).connect(url.href, this.application.table);
    return (await rows.idsFrom(1).finally(() => rows.close())).map(Number);
  }

  /** Gives clients the password that Holdfast shows now. */
  async adoptLogin(label: string, path: string): Promise<void> {
    const { user, password } = await this.operator.get(path);
    this.logins = [...this.logins.filter((login) => login.label !== label), { label, user, password, path }];
  }

  async withoutWriters<T>(work: () => Promise<T>): Promise<T> {
    await Promise.all(this.writers.map((writer) => writer.stop()));
    return work().finally(() => this.writers.forEach((writer) => writer.start()));
  }

  /** Waits until the cluster is healthy and idle, and its servers say what the events say. */
  async settle(name = NAME): Promise<void> {
    await holdsSoon(async () => {
      const { health, operation } = await this.operator.get('', name);
      if (health?.state !== 'healthy' || operation !== undefined) throw new Error(`${name} does not settle: ${JSON.stringify({ health, operation })}`);
    }, PATIENCE_MS);
    // With a live upgrade or a standby, a primary also feeds another set of nodes, which that check does not expect.
    const [{ upgrade }, { standby, standbys }] = [await this.operator.get('', name), await this.cluster(name)];
    if (!isOfPeers(this.journey) && (upgrade ?? standby ?? standbys) === undefined) await clusterIsAsFactsSay(this.stack, name);
  }

  /** The cluster has settled, takes writes, and has all that were acknowledged. */
  async expectWhole(): Promise<void> {
    await this.settle();
    for (const writer of this.writers) {
      await writer.nextWrite();
      expect({ table: writer.table, lost: await writer.missing() }).toEqual({ table: writer.table, lost: [] });
    }
    await this.expectOnEveryServer();
    await this.capture.expectComplete();
    await this.findUnknownPorts();
  }

  /** All that listens on the cluster's machines or in Holdfast's processes is in docs/reference/ports.generated.md, and as closed as that says. */
  private async findUnknownPorts(): Promise<void> {
    const { portsOfStandIn = [] } = isOfPeers(this.journey) ? await subjectOf(this.journey.engine) : {};
    const isOfStandIn = ({ check, found }: Json): boolean =>
      check === 'unknown-port' && found.split(', ').every((socket: string) => portsOfStandIn.some((port) => socket.endsWith(`:${port}`)));
    await holdsSoon(async () => {
      const findings = (await this.operator.get('/security')).findings.filter((finding: Json) => !isOfStandIn(finding));
      expect(findings.filter(({ check, verdict }: Json) => verdict === 'bad' || check === 'not-checked')).toEqual([]);
      const parts = await this.stack.status();
      const own = await checkOwnSecurity(this.stack.places, parts);
      expect(own.filter(({ what, verdict }) => verdict === 'bad' || what.startsWith('ports of'))).toMatchObject(
        parts.map(({ name }) => ({ what: `ports of ${name}`, verdict: 'good' })),
      );
    }, WORKER_START_MS).catch((problem: Error) => this.findings.push(problem.message));
  }

  /** Where each server has a whole copy. */
  private async expectOnEveryServer(): Promise<void> {
    if (isOfPeers(this.journey) || hasShards(this.journey)) return;
    const acknowledged = [...this.application.acknowledged];
    for (const { name, address, port } of (await this.cluster()).nodes) {
      await holdsSoon(async () => {
        const rows = new Set(await this.rowsAt(`${address}:${port}`));
        expect({ name, lost: acknowledged.filter((id) => !rows.has(id)) }).toEqual({ name, lost: [] });
      });
    }
  }

  /** Takes a new inventory after an operation. Each difference is a finding, unless it is among the changes and the plan names it. */
  async compare(operation: Json, ...changes: NamedChange[]): Promise<void> {
    this.inventory = await this.compareCopy(NAME, operation, ...changes);
  }

  /** As `compare`, but later inventories are still compared with the earlier one. */
  async compareCopy(name: string, { kind, plan }: Json, ...changes: NamedChange[]): Promise<Inventory> {
    await this.settle(name);
    const after = await this.takeInventory(name);
    this.findings.push(...differences(this.inventory, after, namedBy(plan, changes)).map((line) => `${String(kind)}: ${line}`));
    return after;
  }

  /** What the servers have, whether the passwords that Holdfast shows work (`login/shown-…`), and Holdfast's own settings (`cluster/…`). */
  async takeInventory(name = NAME): Promise<Inventory> {
    const shown: Login[] = [];
    for (const { label, path } of this.logins.filter((login) => login.path !== undefined)) {
      const { status, body } = await this.stack.api.get(`/clusters/${name}${path}`);
      if (status === 200) shown.push({ label: `shown-${label}`, user: body.user, password: body.password });
    }
    const settings = Object.entries(await this.readDocument(name)).filter(([key]) => key !== 'name');
    return {
      ...(await this.readServers(name, [...this.logins, ...shown])),
      ...Object.fromEntries(settings.map(([key, value]) => [`cluster/${key}`, canonical(value)])),
    };
  }

  /** The users in it come through the worker, which may have just been killed. A standby's has none. */
  private async readDocument(name: string): Promise<Json> {
    for (const deadline = performance.now() + WORKER_START_MS; ; await delay(1_000)) {
      const { document } = await this.operator.get('/document', name);
      if (!isSql(this.journey) || (document.users ?? document.standbyOf) !== undefined || performance.now() > deadline) return document;
    }
  }

  /** Gives replicas time to catch up. If the nodes still disagree, the inventory says so. */
  private async readServers(name: string, logins: readonly Login[]): Promise<Inventory> {
    for (const deadline = performance.now() + CATCH_UP_MS; ; await delay(1_000)) {
      const inventory = await readInventory(this.stack, name, logins);
      const disagree = Object.entries(inventory).some(([key, value]) => value.startsWith(NODES_DIFFER) && value !== this.inventory[key]);
      if (!disagree || performance.now() > deadline) return inventory;
    }
  }
}
