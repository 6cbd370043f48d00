// What the members say of themselves, and the changes that etcd and Patroni make on request.
import { isNewer, type Release } from '../configuration/installed-package.js';
import { etcdPeerUrlOf, MemberFailure, memberNamed, type Member, type MemberConfiguration } from './configuration.js';
import { askMember, jsonOf, type Answer, type Ask } from './requests.js';

export interface MemberStatus extends Member {
  /** A `standby` streams from the leader, counts in its quorum, and could take over. */
  readonly store: 'leader' | 'standby' | 'catching-up' | 'down';
  /** Whether its etcd answers and is part of a majority. */
  readonly hasEtcd: boolean;
  readonly hasGateway: boolean;
  /** Whether it leads and its API answers. */
  readonly isActive: boolean;
  /** Sentences; empty if all is well. */
  readonly problems: readonly string[];
}

/** The body of Patroni's health checks. */
interface StoreState {
  readonly state: string;
  readonly role?: string;
  readonly replication_state?: string;
  readonly quorum_standby?: boolean;
  readonly watchdog_failed?: boolean;
  readonly pause?: boolean;
  readonly tags?: Release;
  readonly xlog?: { readonly replayed_location?: number };
}

/** Asks each member itself, so it works without a majority. Takes at most 3 s, and never throws. */
export const memberStatuses = async ({ members }: MemberConfiguration, ask: Ask = askMember): Promise<MemberStatus[]> => {
  const found = await Promise.all(members.map((member) => statusOf(member, ask)));
  const leading = found.find(({ store }) => store === 'leader')?.release ?? {};
  return found.map(({ release, ...status }) => (release && isNewer(leading, release) ? { ...status, problems: [...status.problems, OLDER] } : status));
};

/** As a problem, it keeps Holdfast from moving there. */
const OLDER = 'It has an older Holdfast than the leader. Finish: ./holdfast control-plane upgrade';

const statusOf = async (member: Member, ask: Ask): Promise<MemberStatus & { release: Release | undefined }> => {
  const { address } = member;
  const [patroni, etcd, relay] = await Promise.all([
    ask({ address, part: 'patroni', path: '/leader' }),
    ask({ address, part: 'etcd', path: '/health' }),
    ask({ address, part: 'relay', path: '/healthz' }),
  ]);
  const [store, state] = [storeOf(patroni), jsonOf<StoreState>(patroni)];
  const [hasEtcd, hasGateway, isActive] = [etcd.status === 200, relay.status !== 0, store === 'leader' && relay.status === 200];
  const problems = [
    !hasEtcd && `etcd is not healthy: ${jsonOf<{ reason?: string }>(etcd)?.reason ?? etcd.text}.`,
    store === 'down' && (state === undefined ? `Patroni does not answer: ${patroni.text}.` : `The store is ${state.state}.`),
    store === 'catching-up' && 'The store is not ready to take over.',
    state?.watchdog_failed === true && 'The watchdog cannot be used, so this member cannot lead.',
    state?.pause === true && 'Patroni is paused, so the store does not fail over.',
    !hasGateway && `The gateway does not answer: ${relay.text}.`,
    store === 'leader' && hasGateway && !isActive && 'The API does not answer.',
  ].filter((problem) => problem !== false);
  return { ...member, store, hasEtcd, hasGateway, isActive, problems, release: state?.tags };
};

const storeOf = (answer: Answer): MemberStatus['store'] => {
  const state = jsonOf<StoreState>(answer);
  if (state === undefined || /stopped|failed|crashed/.test(state.state)) return 'down';
  if (answer.status === 200 && state.role === 'primary') return 'leader';
  return state.replication_state === 'streaming' && state.quorum_standby === true && state.watchdog_failed !== true ? 'standby' : 'catching-up';
};

/** The state of this member's store. Returns undefined if Patroni does not answer. */
export const ownStore = async (configuration: MemberConfiguration): Promise<MemberStatus['store'] | undefined> => {
  const answer = await askMember({ address: memberNamed(configuration, configuration.name).address, part: 'patroni', path: '/leader' });
  return answer.status === 0 ? undefined : storeOf(answer);
};

/**
 * Returns how far this member's copy has replayed if it does not stream although the two others are in order, which then have every commit.
 * A position that stays means that the leader no longer has the log that this copy needs.
 */
export const strandedAt = async (configuration: MemberConfiguration, ask: Ask = askMember): Promise<number | undefined> => {
  const own = jsonOf<StoreState>(await ask({ address: memberNamed(configuration, configuration.name).address, part: 'patroni', path: '/leader' }));
  if (own?.role !== 'replica' || own.replication_state === 'streaming' || own.pause === true || !/^(?:running|start)/.test(own.state)) return undefined;
  const others = (await memberStatuses(configuration, ask)).filter(({ name }) => name !== configuration.name).map(({ store }) => store);
  return others.includes('leader') && others.includes('standby') ? (own.xlog?.replayed_location ?? 0) : undefined;
};

/** Asks Patroni to replace this member's copy with a new one, which it refuses on the leader. Returns its answer. */
export const copyStoreAgain = async (configuration: MemberConfiguration): Promise<string> =>
  (await askMember({ address: memberNamed(configuration, configuration.name).address, part: 'patroni', path: '/reinitialize', body: {} })).text;

/** Patroni itself waits 20 s for the result. */
const MOVE_MS = 60_000;

/**
 * Makes a standby the store's leader, without losing a commit. Does nothing if it leads. The services follow within seconds, so a caller
 * among them is ended during the call. Throws MemberFailure.
 */
export const moveLeader = async (configuration: MemberConfiguration, name: string, ask: Ask = askMember): Promise<void> => {
  const { address } = memberNamed(configuration, name);
  const statuses = await memberStatuses(configuration, ask);
  const [leader, target] = [statuses.find(({ store }) => store === 'leader'), statuses.find((status) => status.name === name)];
  if (leader === target) return;
  const refusal = (why: string): MemberFailure => new MemberFailure(`Holdfast cannot move to ${name}. ${why} See: ./holdfast doctor`);
  if (leader === undefined) throw refusal('Its store has no leader.');
  if (target?.problems.length !== 0) throw refusal(target?.problems.join(' ') ?? '');
  if (!leader.hasEtcd) throw refusal(`etcd is not healthy on the leader, ${leader.name}.`);
  const answer = await ask({ address, part: 'patroni', path: '/switchover', body: { leader: leader.name, candidate: name }, timeoutMs: MOVE_MS });
  // Patroni also answers 200 if another member has taken over instead.
  if ((await ask({ address, part: 'patroni', path: '/leader' })).status !== 200) throw refusal(`Patroni reports: ${answer.text}.`);
};

interface EtcdMember {
  readonly ID: string;
  /** Absent until it has started. */
  readonly name?: string;
  readonly peerURLs: readonly string[];
}

const CHANGE_MS = 10_000;

/**
 * Makes etcd's members those of the configuration. A removed member can never join again. Idempotent.
 * Throws MemberFailure, also while etcd's members have been connected for less than 5 s.
 */
export const admitMembers = async (configuration: MemberConfiguration, ask: Ask = askMember): Promise<void> => {
  const call = async (verb: string, body: object): Promise<readonly EtcdMember[]> => {
    const answer = await ask({ address: '127.0.0.1', part: 'etcd', path: `/v3/cluster/member/${verb}`, body, timeoutMs: CHANGE_MS });
    if (answer.status === 200) return (JSON.parse(answer.text) as { members: EtcdMember[] }).members;
    throw new MemberFailure(`etcd on ${configuration.name} did not ${verb} members: ${answer.text}. Both remaining members must be running.`);
  };
  const isSame = (known: EtcdMember, member: Member): boolean => known.peerURLs.includes(etcdPeerUrlOf(member)) && (known.name ?? member.name) === member.name;
  const present = await call('list', { linearizable: true });
  const joining = configuration.members.filter((member) => !present.some((known) => isSame(known, member)));
  if (joining.length > 1) throw new MemberFailure(`${joining.map(({ name }) => name).join(' and ')} are new to etcd. Replace one member at a time.`);
  for (const known of present) if (!configuration.members.some((member) => isSame(known, member))) await call('remove', { ID: known.ID });
  for (const member of joining) await call('add', { peerURLs: [etcdPeerUrlOf(member)] });
};
