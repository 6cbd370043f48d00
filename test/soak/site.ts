import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { EventStore } from '@holdfast/domain';
import type { PartName } from '../../services/cli/src/stack/part.js';
import type { TestApi } from '../support/api-client.js';
import { startSshCluster } from '../support/ssh-cluster.js';
import type { SshContainers } from '../support/ssh-containers.js';
import type { Violation } from './history.js';

export interface SiteOptions {
  readonly engine: string;
  readonly addressOn: 'primary' | 'replica';
}

export type StoreReader = Pick<EventStore, 'readStream' | 'readState' | 'readAll'>;

/** Three servers with a synchronous cluster whose address moves, and the Holdfast that manages it. */
export interface Site {
  /** The cluster's. */
  readonly name: string;
  readonly containers: SshContainers;
  readonly addresses: readonly string[];
  readonly api: TestApi;
  /** The server on which Holdfast is active, if it runs on these servers. */
  readonly leader?: string;
  read<T>(query: (store: StoreReader) => Promise<T>): Promise<T>;
  secret(reference: string): Promise<string>;
  /** Kills the parts, which then start again. */
  restart(parts: readonly PartName[]): Promise<void>;
  /** The supervisor's reports of parts that have ended by themselves. */
  crashes(): Promise<readonly string[]>;
  /** Why Holdfast itself could not lose a server now. */
  damage?(): Promise<string | undefined>;
  /** The rules that Holdfast's own store has broken so far. */
  violations?(): Promise<readonly Violation[]>;
  saveLogs(folder: string): Promise<void>;
  stop(): Promise<void>;
}

export const crashesIn = (supervisorLog: string): string[] => supervisorLog.split('\n').filter((line) => line.includes('; restarting it'));

/** Holdfast runs on this computer, apart from the three servers. */
export const startSiteApart = async ({ engine, addressOn }: SiteOptions): Promise<Site> => {
  const servers = await startSshCluster({ hosts: 3, engine, input: (containers) => ({ replication: 'sync', address: containers.spareAddress(), addressOn }) });
  const { stack } = servers;
  const logs = join(stack.configuration.home, 'log');
  return {
    ...servers,
    api: stack.api,
    read: (query) => query(stack.store),
    secret: (reference) => stack.secrets.get(reference),
    restart: async (parts) => {
      for (const part of parts.toReversed()) await stack.kill(part);
      for (const part of parts) await stack.startPart(part);
    },
    crashes: async () => crashesIn(readFileSync(join(logs, 'supervisor.log'), 'utf8')),
    saveLogs: async (folder) => cpSync(logs, folder, { recursive: true }),
  };
};
