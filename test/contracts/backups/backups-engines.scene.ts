import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import type { BackupJob, CopyProgress, EngineBackups, EngineCredentials, EngineNode, ReplicatedEngine, RestoreJob, ServerBackup } from '@holdfast/domain';
import { folderRepository, type TestRepository } from '../../support/repositories.js';
import { credentialsOf, never } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { type LocalHarness, localHarnessIn } from '../machines/machine.local-harness.js';
import { installWithCertificate } from '../engines/node-identity.js';

const { superuser, replication, application } = credentialsOf();
/** Of restored clusters. No password is the source's. */
export const NEW_CREDENTIALS = {
  superuser: { ...superuser, password: `new ${superuser.password}` },
  replication: { ...replication, password: 'new replication' },
  application: { ...application, password: 'new application' },
  administrator: { username: 'admin', password: 'new administrator' },
};

export const WORKSPACE = 'backup-workspace';

type Engine = Pick<ReplicatedEngine, 'install' | 'certify'> & { readonly backups: EngineBackups };

/** Local machines and a folder repository for the tests of one `describe`. */
export class BackupScene {
  local!: LocalHarness;
  store!: TestRepository;
  /** What `take` has reported last. */
  progress: CopyProgress | undefined;

  constructor(
    private readonly engine: Engine,
    private readonly version: string,
    private readonly ports: readonly [number, ...number[]],
    private readonly credentials: EngineCredentials,
  ) {}

  async open(parent = tmpdir()): Promise<void> {
    [this.local, this.store] = await Promise.all([localHarnessIn(parent), folderRepository()]);
  }

  async close(): Promise<void> {
    await this.local.destroy();
    this.store.destroy();
  }

  async installed(name: string): Promise<EngineNode> {
    const node = { machine: await this.local.provider.create(request([...this.ports], name)), name, port: this.ports[0], engineVersion: this.version, memoryBytes: 128 * 1024 ** 2 };
    await installWithCertificate(this.engine, node);
    return node;
  }

  async remove(...nodes: EngineNode[]): Promise<void> {
    await Promise.all(nodes.map(({ machine }) => this.local.provider.destroy(machine.id)));
  }

  async job(node: EngineNode): Promise<BackupJob> {
    return { node, credentials: this.credentials, repository: await this.store.repository.attach(node.machine), signal: never() };
  }

  async take(node: EngineNode): Promise<ServerBackup> {
    return this.engine.backups.take({ ...(await this.job(node)), prefix: `backups/${randomUUID()}/`, onProgress: (progress) => void (this.progress = progress) });
  }

  async verify(node: EngineNode, backup: ServerBackup, more: Partial<RestoreJob> = {}): Promise<string> {
    return this.engine.backups.verify({ ...(await this.job(node)), chain: [backup], ...more });
  }

  async restore(node: EngineNode, backup: ServerBackup, more: Partial<RestoreJob> = {}): Promise<void> {
    await this.engine.backups.restore({ ...(await this.job(node)), credentials: NEW_CREDENTIALS, chain: [backup], ...more });
  }

  /** A backup that the repository accepts, and whose content a script has changed. It runs in a folder with the file `object`, and prints the new content. */
  async tampered(node: EngineNode, backup: ServerBackup, script: string): Promise<ServerBackup> {
    const job = await this.job(node);
    for (const object of backup.objects) await job.repository.get(object, { argv: ['sh', '-c', 'mkdir tampered && cat > tampered/object'] }, job);
    const object = await job.repository.put(`tampered/${randomUUID()}`, { argv: ['sh', '-ec', `cd tampered; ${script}; rm -r ../tampered`] }, job);
    return { ...backup, objects: [object] };
  }
}

/** The node as a worker sees it that dies when its sandbox has started: no later call reaches the machine. */
export const dyingAtSandbox = (node: EngineNode): EngineNode => {
  let isDead = false;
  const machine = new Proxy(node.machine, {
    get: (target, key): unknown => {
      const value: unknown = Reflect.get(target, key);
      if (typeof value !== 'function') return value;
      if (isDead) throw new Error('The worker is dead.');
      return (...args: unknown[]): unknown => {
        isDead = key === 'ensureService' && [WORKSPACE, 'backup-inspection'].includes((args[0] as { name: string }).name);
        return value.apply(target, args);
      };
    },
  });
  return { ...node, machine };
};

export const leftovers = async ({ machine }: EngineNode): Promise<string[]> => [
  ...((await machine.fileExists(WORKSPACE)) ? ['folder'] : []),
  ...((await machine.serviceStatus(WORKSPACE)).state === 'absent' ? [] : ['sandbox']),
];
