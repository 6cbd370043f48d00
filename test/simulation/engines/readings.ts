// The tables in which workers keep what they last saw.
import type { EngineMessage, MigrationReading, MigrationReadings } from '@holdfast/domain';

export class Readings<Reading extends object> {
  protected readonly stored = new Map<string, string>();

  async read(clusterId: string): Promise<Reading> {
    return JSON.parse(this.stored.get(clusterId) ?? '{}') as Reading;
  }

  async write(clusterId: string, reading: Reading): Promise<void> {
    this.stored.set(clusterId, JSON.stringify({ ...JSON.parse(this.stored.get(clusterId) ?? '{}'), ...reading }));
  }
}

export class ReadingsOfMigrations extends Readings<MigrationReading> implements MigrationReadings {
  private readonly logs = new Map<string, EngineMessage[]>();
  private readonly observedIds = new Set<string>();

  async reset(clusterId: string): Promise<void> {
    this.stored.delete(clusterId);
    this.logs.delete(clusterId);
  }

  async log(clusterId: string, messages: readonly EngineMessage[]): Promise<void> {
    this.logs.set(clusterId, [...(this.logs.get(clusterId) ?? []), ...messages]);
  }

  async messages(clusterId: string, after: number, limit: number) {
    return (this.logs.get(clusterId) ?? []).map((message, at) => ({ ...message, id: at + 1 })).slice(after, after + limit);
  }

  async setObserved(clusterId: string, isObserved: boolean): Promise<void> {
    if (isObserved) this.observedIds.add(clusterId);
    else this.observedIds.delete(clusterId);
  }

  async observed(): Promise<string[]> {
    return [...this.observedIds];
  }
}
