import type {
  Configured,
  EngineCredentials,
  EngineNode,
  GroupStart,
  GroupStartOptions,
  MemberHealth,
  MultiPrimaryEngine,
  NodeProbe,
  NodeSettings,
  RowComparison,
  ServerAddress,
} from '@holdfast/domain';
import { WrongNodeState } from '../kit/node-errors.js';
import { MysqlBackups } from './backups/backups.js';
import { compareMembers } from './compare-rows.js';
import { requireRoom } from './data-directory.js';
import { configureServer, type Server } from './server.js';
import { noticeOfMissingZones } from './zoneinfo.js';

interface Membership {
  readonly members: readonly { readonly name: string }[];
}

interface MemberServer<M> extends Pick<MultiPrimaryEngine, 'stop'> {
  readonly programs: Server;
  save(node: EngineNode, membership: M, credentials: EngineCredentials): Promise<void>;
}

export interface MemberCall<S> {
  readonly server: S;
  readonly node: EngineNode;
  readonly members: readonly EngineNode[];
  readonly credentials: EngineCredentials;
}

interface GroupProtocol<M, S> extends Pick<MultiPrimaryEngine, 'memberHealth' | 'probe'> {
  membershipOf(node: EngineNode): Promise<M | undefined>;
  bootstrapGroup(call: MemberCall<S>): Promise<void>;
  joinGroup(call: MemberCall<S>, signal: AbortSignal): Promise<void>;
  rememberMembers(call: MemberCall<S>): Promise<void>;
  startGroup(server: S, ...rest: Parameters<MultiPrimaryEngine['startGroup']>): Promise<GroupStart>;
}

/** What the drivers of Galera and Group Replication share. */
export abstract class GroupEngine<M extends Membership, S extends MemberServer<M>> {
  readonly backups: MysqlBackups;
  readonly noticeOfFirstStart = noticeOfMissingZones;

  constructor(
    protected readonly server: S,
    private readonly protocol: GroupProtocol<M, S>,
  ) {
    this.backups = new MysqlBackups(server.programs, 'multi-primary');
  }

  async install(node: EngineNode): Promise<void> {
    await this.server.programs.install(node);
  }

  bootstrapGroup(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials): Promise<void> {
    return this.protocol.bootstrapGroup({ server: this.server, node, members, credentials });
  }

  joinGroup(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    return this.protocol.joinGroup({ server: this.server, node, members, credentials }, signal);
  }

  rememberMembers(node: EngineNode, members: readonly EngineNode[], credentials: EngineCredentials): Promise<void> {
    return this.protocol.rememberMembers({ server: this.server, node, members, credentials });
  }

  leaveGroup(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    return this.server.stop(node, credentials, timeoutMs, 'while-flushing', signal);
  }

  memberHealth(node: EngineNode, credentials: EngineCredentials): Promise<MemberHealth> {
    return this.protocol.memberHealth(node, credentials);
  }

  compareRows(node: EngineNode, other: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison> {
    return compareMembers({ dialect: this.server.programs.dialect, node, primary: other, credentials, signal });
  }

  requireRoomForCopy(node: EngineNode, other: EngineNode): Promise<void> {
    return requireRoom(node, other);
  }

  /** Only the first member creates users: concurrent changes on two members would conflict. */
  async configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> {
    const membership = await this.protocol.membershipOf(node);
    if (membership === undefined) throw new WrongNodeState(node.name, 'it is not a member of a group.');
    // The configuration of an earlier version does not include the file of parameters.
    await this.server.save(node, membership, credentials);
    return configureServer(this.server.programs.dialect, node, settings, credentials, membership.members[0]?.name === node.name);
  }

  probe(node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<MemberHealth> {
    return this.protocol.probe(node, superuser);
  }

  stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, patience?: 'while-flushing', signal?: AbortSignal): Promise<void> {
    return this.server.stop(node, credentials, timeoutMs, patience, signal);
  }

  startGroup(members: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal, options?: GroupStartOptions): Promise<GroupStart> {
    return this.protocol.startGroup(this.server, members, credentials, signal, options);
  }
}
