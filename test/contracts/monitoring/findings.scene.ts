import { expect } from '@jest/globals';
import {
  authorityReference,
  CLUSTER_FOLD,
  clusterStream,
  FINDING_LIMITS,
  HOUR_MS,
  type Checker,
  type EngineNode,
  type ExistingCluster,
  type FindingKind,
  type FindingLimits,
} from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { CheckReports } from '@holdfast/infra/read-models';
import { ClusterChecks } from '../../../services/worker/src/background/nodes/cluster-checks.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { ApiHarness } from '../api/api.harness.js';
import { credentialsOf } from '../engines/engine.harness.js';
import { AlertScene } from './alerts.scene.js';

export interface Finding {
  readonly kind: FindingKind;
  readonly severity: string;
  readonly title: string;
  readonly node?: string;
  readonly database?: string;
  readonly evidence: string;
  readonly advice: string;
  readonly statement: string;
  readonly command?: string;
  readonly text?: string;
}

/** Limits with which two pauses of `watchLonger` make an index of any size unused. */
export const SOON_UNUSED = { unusedMs: 10 * HOUR_MS, unusedBytes: 0 };

/** Runs the worker's checks on real servers, and reads the result through the real store, API and alerts. */
export class FindingsScene {
  /** The primary first. They must have the cluster's `names`. */
  servers: readonly EngineNode[] = [];
  /** Of the last check. */
  unchecked: readonly string[] = [];

  private constructor(
    readonly api: ApiHarness,
    private readonly alerts: AlertScene,
    private readonly cluster: ExistingCluster,
  ) {}

  static async open(engine: string, version: string): Promise<FindingsScene> {
    const api = await ApiHarness.open({ versionSources: { local: async () => [version] } });
    api.project();
    const { id } = (await api.post('/clusters', { name: 'shop', engine, version, mode: 'primary-replica', nodes: 2, replication: 'async' })).body.operation
      .cluster;
    await api.facts.deployed(id);
    return new FindingsScene(api, new AlertScene(api), (await api.store.readState(clusterStream(id), CLUSTER_FOLD))?.state as ExistingCluster);
  }

  get names(): string[] {
    return this.cluster.nodes.map(({ name }) => name);
  }

  /** Checks everything once. Nothing is kept in memory between two calls, as if the worker had restarted. */
  async check(limits: Partial<FindingLimits> = {}, asIn: 'primary-replica' | 'group' = 'primary-replica'): Promise<Finding[]> {
    const nodes = this.servers.map(({ name, port, machine, authority }, at) => ({
      ...this.cluster.nodes.find((node) => node.name === name),
      ...{ port, address: machine.address, role: at === 0 ? 'primary' : 'replica', certificate: authority && {} },
    }));
    const get = async (reference: string): Promise<string> =>
      reference === authorityReference(this.cluster.id) ? String(this.servers[0].authority) : credentialsOf().superuser.password;
    const parts = { reports: new CheckReports(this.api.store.pool), secrets: { get }, clock: this.alerts.clock, limits: { ...FINDING_LIMITS, ...limits } };
    const checker = ENGINE_DRIVERS[this.cluster.engine].find(({ topology }) => topology === asIn)?.checker as Checker;
    const checks = new ClusterChecks(parts, { ...this.cluster, nodes } as ExistingCluster, checker);
    await checks.checkNodes();
    const databases = await checks.listDatabases();
    for (const database of databases) await checks.checkDatabase(database, databases.length);
    const { status, body } = await this.api.get('/clusters/shop/findings');
    expect(status).toBe(200);
    this.unchecked = body.unchecked;
    return body.items;
  }

  async found(kind: FindingKind, limits?: Partial<FindingLimits>): Promise<Finding[]> {
    return (await this.check(limits)).filter((finding) => finding.kind === kind);
  }

  /** Checks until this many findings of the kind are there. */
  async soon(kind: FindingKind, count: number, limits?: Partial<FindingLimits>): Promise<Finding[]> {
    let found: Finding[] = [];
    await holdsSoon(async () => {
      found = await this.found(kind, limits);
      expect({ found, count: found.length, unchecked: this.unchecked }).toEqual({ found, count, unchecked: this.unchecked });
    });
    return found;
  }

  /** Lets six hours pass, and returns the titles of the unused indexes. */
  async watchLonger(): Promise<string[]> {
    this.alerts.aheadMs += 6 * HOUR_MS;
    return (await this.found('unused-index', SOON_UNUSED)).map(({ title }) => title).sort();
  }

  /** The evidence of the rule's alerts that fire after ten minutes. */
  async firing(rule: string): Promise<string[]> {
    await this.alerts.pass(10);
    const items: { rule: string; state: string; evidence: string }[] = (await this.api.get('/alerts')).body.items;
    return items.filter((alert) => alert.rule === rule && alert.state === 'firing').map(({ evidence }) => evidence);
  }

  /** The whole answers to a viewer, and to a caller who declines texts. */
  async withoutData(): Promise<string> {
    await this.api.post('/service-accounts', { name: 'watcher', role: 'viewer' });
    const { token } = (await this.api.post('/tokens', { name: `viewer-${Date.now()}`, serviceAccount: 'watcher' })).body;
    const answers = [
      await this.api.get('/clusters/shop/findings', { authorization: `Bearer ${token}` }),
      await this.api.get('/clusters/shop/findings?texts=false'),
    ];
    for (const { body } of answers) expect(body.items).toContainEqual(expect.objectContaining({ isTextHidden: true }));
    return JSON.stringify(answers.map(({ body }) => body));
  }
}
