import type { PeerHealth, ServerIdentity } from '@holdfast/domain';
import { Data } from '../../world/data.js';
import { Server } from '../../world/server.js';

const PARTITION_COUNT = 6;
/** How long the cluster waits for a member before it copies that member's data elsewhere. */
const REALLOCATION_MS = 10_000;

export class Peer extends Server {
  override role = 'primary' as const;
  ring: Ring | undefined;
  answeredAt = Date.now();
  /** What its process has loaded, and what the next one will. */
  identity: ServerIdentity | undefined;
  writtenIdentity: ServerIdentity | undefined;

  override onStart(): void {
    super.onStart();
    this.identity = this.writtenIdentity;
  }

  override get takesWrites(): boolean {
    return this.answers && this.ring?.hasQuorum === true && this.ring.members.has(this);
  }

  health(): PeerHealth {
    const ring = this.takesWrites ? this.ring : undefined;
    const data = ring?.condition ?? 'unavailable';
    return {
      reachable: true,
      isServing: ring !== undefined,
      data,
      detail: data,
      membersUp: ring?.up.length ?? 1,
      isLeader: ring?.up[0] === this,
      warnings: [],
      serverVersion: this.version,
    };
  }
}

/** Rows, and the members that have all of them. With its last holder a partition is lost. */
export class Partition {
  rows: number[] = [];
  readonly holders = new Set<Peer>();

  get live(): Peer[] {
    return [...this.holders].filter(({ answers }) => answers);
  }
}

/** A cluster that places the copies of its partitions by itself, in the manner of OpenSearch. */
export class Ring {
  /** The accounts, which all members share. */
  readonly catalogue = new Data();
  readonly members = new Set<Peer>();
  readonly partitions = Array.from({ length: PARTITION_COUNT }, () => new Partition());
  copies = 1;
  /** Names of the members that must hold no data. */
  excluded = new Set<string>();
  /** The member whose restart was prepared. It does not vote, and no data is copied meanwhile. */
  restarting: Peer | undefined;
  /** Members that did not accept each other at some time. */
  readonly refusals = new Set<string>();

  get up(): Peer[] {
    return [...this.members].filter(({ answers }) => answers);
  }

  get eligible(): Peer[] {
    return this.up.filter(({ name }) => !this.excluded.has(name));
  }

  get hasQuorum(): boolean {
    return this.isQuorum(this.up);
  }

  get condition(): 'complete' | 'degraded' | 'unavailable' {
    const fewest = Math.min(...this.partitions.map(({ live }) => live.length));
    return fewest === 0 ? 'unavailable' : fewest < this.copies ? 'degraded' : 'complete';
  }

  /** Of an even number of members, one does not vote. */
  isQuorum(present: readonly Peer[]): boolean {
    const all = [...this.members];
    const spare = all.length % 2 === 0 ? (this.restarting ?? all.at(-1)) : undefined;
    const voters = all.filter((peer) => peer !== spare);
    return voters.filter((peer) => present.includes(peer)).length * 2 > voters.length;
  }

  partitionOf(row: number): Partition {
    // Row numbers often advance in equal steps.
    return this.partitions[(row % 101) % PARTITION_COUNT]!;
  }

  /** A write is acknowledged by two copies where there are any. Returns the first of them. */
  commit(row: number): Peer | undefined {
    const { rows, holders, live } = this.partitionOf(row);
    if (!this.hasQuorum || live.length < Math.min(2, this.copies)) return undefined;
    rows.push(row);
    for (const holder of holders) if (!holder.answers) holders.delete(holder);
    return live[0];
  }

  remove(peer: Peer): void {
    this.members.delete(peer);
    for (const { holders } of this.partitions) holders.delete(peer);
  }

  loadOf(peer: Peer): number {
    return this.partitions.filter(({ holders }) => holders.has(peer)).length;
  }

  tick(): void {
    for (const peer of this.up) peer.answeredAt = Date.now();
    const isWaiting = [...this.members].some(({ answers, answeredAt }) => !answers && Date.now() - answeredAt < REALLOCATION_MS);
    if (this.hasQuorum && this.restarting === undefined && !isWaiting) this.nextMove()?.();
  }

  /** Returns what adds a missing copy, drops a spare one, or evens out the load. */
  nextMove(): (() => unknown) | undefined {
    const byLoad = this.eligible.sort((one, other) => this.loadOf(one) - this.loadOf(other));
    for (const { holders, live } of this.partitions) {
      if (live.length === 0) continue;
      const [placed, free] = [byLoad.filter((peer) => holders.has(peer)), byLoad.find((peer) => !holders.has(peer))];
      if (placed.length < this.copies) {
        if (free) return () => holders.add(free);
        continue;
      }
      const fullest = placed.at(-1)!;
      if (holders.size > this.copies) return () => holders.delete([...holders].find((peer) => !placed.includes(peer)) ?? fullest);
      if (free && this.loadOf(fullest) - this.loadOf(free) > 1) return () => holders.add(free).delete(fullest);
    }
    return undefined;
  }
}
