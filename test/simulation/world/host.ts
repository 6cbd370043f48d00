import { MachineUnreachable, StaleFencingToken, type MachineRequest, type PoolSettings, type Routing } from '@holdfast/domain';
import type { Server } from './server.js';

/** What a machine really is. The product sees it only through a `Machine` handle. */
export class Host {
  readonly id: string;
  readonly createdAt = new Date().toISOString();
  hasPower = true;
  boots = 0;
  /** It runs, but neither Holdfast nor another machine reaches it. */
  isCutOff = false;
  /** Its cluster's site has no link to other sites. If it is also cut off, the machines and clients at that site still reach it. */
  isApart = false;
  isQuarantined = false;
  /** When a fault last struck it. */
  struckAt = -Infinity;
  highestToken = 0;
  server: Server | undefined;
  readonly files = new Map<string, string>();
  /** Sandboxes, jobs and partial copies. None may be left once the cluster's operations have ended. */
  readonly temporary = new Set<string>();
  /** The routing of the proxy, while it is open. */
  routing: Routing | undefined;
  /** Whom the proxy admits; everybody if empty. */
  clients: readonly string[] = [];
  pool: PoolSettings | undefined;
  firewall: { readonly ports: readonly number[]; readonly allowed: readonly string[] } | undefined;
  movingAddress: { readonly address: string; readonly token: number } | undefined;
  /** The lease server, if it runs one. */
  grantor: { to?: string | undefined; grantedAt: number; readonly secrets: number[] } | undefined;
  /** Present if its server answers clients only during a lease. */
  lease: { readonly key: string; readonly from: readonly string[]; secrets: number[]; readonly token: number | undefined; until: number } | undefined;
  update: 'none' | 'offered' | 'installed' = 'none';

  constructor(
    public request: MachineRequest,
    readonly address: string,
  ) {
    this.id = request.machineId;
  }

  get isReachable(): boolean {
    return this.hasPower && !this.isCutOff;
  }

  get hasClients(): boolean {
    return this.hasPower && (this.isApart || !this.isCutOff);
  }

  reaches(other: Host): boolean {
    if (!this.isApart && !other.isApart) return this.isReachable && other.isReachable;
    return this.hasClients && other.hasClients && this.request.clusterId === other.request.clusterId;
  }

  /** Whether its packet filter lets the server's replies through. */
  get passesReplies(): boolean {
    return this.lease === undefined || this.lease.until > Date.now();
  }

  /** Admits a command, and records its token. */
  admit(token: number | undefined): this {
    if (!this.isReachable) throw new MachineUnreachable(`Machine ${this.id} cannot be reached.`);
    if (token === undefined) return this;
    if (token < this.highestToken) throw new StaleFencingToken(this.id, token, this.highestToken);
    this.highestToken = token;
    return this;
  }

  boot(): void {
    this.boots += 1;
    this.hasPower = true;
    if (this.lease !== undefined) this.lease.until = 0;
    if (this.grantor !== undefined) this.grantor.grantedAt = Date.now();
    if (this.update === 'installed') this.update = 'none';
    if (this.server?.isEnabled !== true) return;
    this.server.hasCrashed = false;
    this.server.onStart();
  }
}
