// A minority that serves may have been bootstrapped manually, while the unreachable members serve as a second group.
import type { EngineNode, NodeReading } from '@holdfast/domain';
import { isGone, memberOf, nodesInReach, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet } from '../calls/failures.js';
import { rememberAmong, type OpenGroup, type SeenMember } from '../cluster/group-access.js';

/** Time for a group to evict one member, so that the rest is a majority when the next one fails. */
const EVICTION_MS = 10_000;

/** A file on the other members, from a start or repair that was allowed to leave this one out until its return. */
const noteOf = (name: string): string => `given-up-${name}`;

const isGivenUp = async (name: string, witnesses: readonly (EngineNode | undefined)[]): Promise<boolean> =>
  (await Promise.all(witnesses.map(async (node) => node?.machine.fileExists(noteOf(name))))).includes(true);

export const noteGivenUp = async (started: readonly EngineNode[], givenUp: readonly string[]): Promise<void> => {
  for (const { machine } of started) {
    for (const name of givenUp) await machine.writeFile(noteOf(name), '');
    for (const { name } of started) if (await machine.fileExists(noteOf(name))) await machine.removePath(noteOf(name));
  }
};

/** A group that was started without a member no longer admits it. */
export const readmitReturned = async (group: OpenGroup, memberIds: readonly string[]): Promise<void> => {
  const present = await nodesInReach(group.open, memberIds);
  for (const { name } of present) if (await isGivenUp(name, present)) return rememberAmong(group, memberIds);
};

/** Throws if the members that do not serve could be a majority of their own, unless an operator has given up their data. */
export const expectNoSecondGroup = async (
  { cluster, provider }: OpenCluster,
  members: readonly SeenMember[],
  readings: readonly NodeReading[],
): Promise<void> => {
  const serving = members.filter(({ health }) => health.reachable && health.writable);
  if (serving.length * 2 > members.length) return;
  const [silent, witnesses] = [[] as SeenMember[], serving.map(({ node }) => node)];
  for (const member of members.filter(({ health }) => !health.reachable)) {
    if (!(await isGivenUp(member.name, witnesses)) && !(await isGone(provider, memberOf(cluster, member.name).id))) silent.push(member);
  }
  if (silent.length * 2 <= members.length) return;
  const sinceOf = ({ name }: SeenMember): number => Date.parse(readings.find(({ nodeId }) => nodeId === memberOf(cluster, name).id)?.since ?? '');
  // The watcher saw them leave one by one, from a group that never stopped serving.
  const times = [Math.min(...serving.map(sinceOf)), ...silent.map(sinceOf).sort((one, other) => one - other)];
  if (times.slice(1).every((time, at) => time - (times[at] as number) > EVICTION_MS)) return;
  const sentence =
    `Only ${serving.length} of ${members.length} members accept writes, and ${silent.map(({ name }) => name).join(', ')} may be serving as a second group. ` +
    `Make sure that they are powered off, and give up their data: ./holdfast clusters repair ${cluster.name} --without-silent`;
  throw new ConditionNotMet('data-at-risk', sentence, silent[0]?.name, true);
};
