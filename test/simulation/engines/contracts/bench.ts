import type { EngineNode, Provider, ServerAddress } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { credentialsOf, type EngineHarness, type RowClient } from '../../../contracts/engines/engine.harness.js';
import { request } from '../../../contracts/machines/machine.harness.js';
import { simulatedProvider } from '../../world/provider.js';
import type { Server } from '../../world/server.js';
import { World } from '../../world/world.js';
import { dataAt } from '../catalogue.js';

const TICK_MS = 20;

/** A world without a control plane, and what the harnesses of all contracts have in common. */
export class Bench<S extends Server = Server> {
  readonly world = new World(1);
  readonly provider: Provider = simulatedProvider(this.world, 'local');
  private readonly ticking = setInterval(() => this.world.tick(), TICK_MS).unref();

  constructor(readonly engine: string) {}

  readonly harness = {
    credentials: credentialsOf(),
    destroy: async (): Promise<void> => clearInterval(this.ticking),
    createNode: async (name: string): Promise<EngineNode> => {
      const { traits, versions } = specOf(this.engine);
      return { name, machine: await this.provider.create(request([], name)), port: traits.serverPort, engineVersion: versions[0], memoryBytes: 1024 ** 3 };
    },
    freeze: async (node: EngineNode): Promise<() => Promise<void>> => {
      const { host } = this.server(node);
      host.isCutOff = true;
      return async () => void (host.isCutOff = false);
    },
  };

  server({ machine }: Pick<ServerAddress, 'machine'>): S {
    return this.world.hostAt(machine.address)!.server as S;
  }

  parameter(name: string, value: string): EngineHarness['parameter'] {
    return { name, value, read: async (node) => this.world.connect(node).parameters[name] ?? 'default' };
  }

  /** @param commit returns whether the row is acknowledged */
  client(node: EngineNode, commit: (server: S, row: number) => boolean | Promise<boolean>): RowClient {
    return {
      prepare: async () => void this.world.connect(node),
      write: async (row) => {
        if (!(await commit(this.world.connect<S>(node), row))) throw new Error(`${node.name} refused the row.`);
      },
      read: async () => ascending(dataAt(this.world, node).rows()),
      close: async () => undefined,
    };
  }
}

export const ascending = (rows: number[]): number[] => rows.sort((one, other) => one - other);
