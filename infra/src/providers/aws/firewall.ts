import type { IpPermission, SecurityGroup } from '@aws-sdk/client-ec2';
import { CloudRefused, type CloudRef, type FirewallRules, type SiteName } from '@holdfast/domain';
import { poll } from '../cloud/reading.js';
import { LAG_MS, type AwsApi } from './aws-api.js';
import { NOT_FOUND, tolerate } from './errors.js';
import { EVERYWHERE } from './network.js';

/** The default quota of a group. Each source of a range of ports counts as a rule. */
const RULES_MAX = 60;
/** Tells Holdfast's rules for single sources from those that the account's owner has added, which stay. */
const DESCRIPTION = 'Allowlist of Holdfast';

interface Rule extends Pick<IpPermission, 'IpProtocol' | 'FromPort' | 'ToPort'> {
  readonly CidrIp?: string | undefined;
  readonly Description?: string | undefined;
}

/** Joins neighbouring ports. */
const rulesFor = (IpProtocol: string, ports: readonly number[], sources: readonly string[] = [EVERYWHERE]): Rule[] => {
  const open = new Set(ports);
  return [...open]
    .filter((port) => !open.has(port - 1))
    .flatMap((FromPort) => {
      let ToPort = FromPort;
      while (open.has(ToPort + 1)) ToPort += 1;
      return sources.map((CidrIp) => ({ IpProtocol, FromPort, ToPort, CidrIp, ...(CidrIp !== EVERYWHERE && { Description: DESCRIPTION }) }));
    });
};

const openRulesOf = ({ tcpPorts, udpPorts }: FirewallRules): Rule[] => [...rulesFor('tcp', tcpPorts), ...rulesFor('udp', udpPorts)];

/** Leaves room for the rule among peers, and for one more source: everybody, while a group is opened or restricted. */
export const sourcesMax = (ports: FirewallRules): number =>
  Math.floor((RULES_MAX - 1 - openRulesOf(ports).length) / rulesFor('tcp', ports.guarded?.tcpPorts ?? [0]).length) - 1;

const keyOf = ({ IpProtocol, FromPort, ToPort, CidrIp }: Rule): string => [IpProtocol, FromPort, ToPort, CidrIp].join();
const without = (rules: readonly Rule[], others: readonly Rule[]): Rule[] => rules.filter((rule) => !others.some((other) => keyOf(other) === keyOf(rule)));
const permissionOf = ({ CidrIp, Description, ...ports }: Rule): IpPermission => ({ ...ports, IpRanges: [{ CidrIp, Description }] });

/**
 * Opens before it closes, so that a client that stays is never shut out. If the group has no room for that, a client whose range is replaced
 * cannot begin a connection between the two calls. A new group already allows all outgoing traffic.
 */
export const setRules = async (api: AwsApi, { GroupId, IpPermissions = [] }: SecurityGroup, order: SiteName & FirewallRules): Promise<void> => {
  const { region, guarded } = order;
  const wanted = [...openRulesOf(order), ...(guarded ? rulesFor('tcp', guarded.tcpPorts, guarded.sources) : [])];
  const present = IpPermissions.flatMap(({ IpProtocol, FromPort, ToPort, IpRanges = [] }) =>
    IpRanges.map(({ CidrIp, Description }): Rule => ({ IpProtocol, FromPort, ToPort, CidrIp, Description })),
  );
  const admitsPeers = IpPermissions.some((rule) => rule.IpProtocol === '-1' && rule.UserIdGroupPairs?.some((pair) => pair.GroupId === GroupId));
  const missing = [...without(wanted, present).map(permissionOf), ...(admitsPeers ? [] : [{ IpProtocol: '-1', UserIdGroupPairs: [{ GroupId }] }])];
  const surplus = without(present, wanted).filter(({ CidrIp, Description }) => CidrIp === EVERYWHERE || Description === DESCRIPTION);
  const count = present.length + IpPermissions.flatMap(({ UserIdGroupPairs = [] }) => UserIdGroupPairs).length + missing.length;
  // Never the rules for everybody: if the next call then failed, Holdfast would be shut out.
  const first = count > RULES_MAX ? surplus.filter(({ CidrIp }) => CidrIp !== EVERYWHERE) : [];
  const revoke = async (rules: readonly Rule[]): Promise<unknown> =>
    rules.length > 0 && api.call(region, 'RevokeSecurityGroupIngress', { GroupId, IpPermissions: rules.map(permissionOf) });
  await revoke(first);
  if (missing.length > 0) await api.call(region, 'AuthorizeSecurityGroupIngress', { GroupId, IpPermissions: missing });
  await revoke(without(surplus, first));
};

export const setFirewall = async (api: AwsApi, { region, id }: CloudRef, order: SiteName & FirewallRules): Promise<void> => {
  await poll(api.time, { what: `the rules of the security group ${id}`, patienceMs: LAG_MS, firstPauseMs: 250 }, async () => {
    const [group] = (await api.call(region, 'DescribeSecurityGroups', { GroupIds: [id] })).SecurityGroups ?? [];
    if (group === undefined) throw new CloudRefused('cloud-request-refused', `AWS does not find the security group ${id}. Check the account's credentials.`);
    // Another process was faster, or the read lagged.
    return setRules(api, group, order).then(() => true, tolerate(/^InvalidPermission\.(?:Duplicate|NotFound)$/));
  });
};

export const hasFirewall = async (api: AwsApi, { region, id }: CloudRef): Promise<boolean> =>
  (await api.call(region, 'DescribeSecurityGroups', { GroupIds: [id] }).catch(tolerate(NOT_FOUND)))?.SecurityGroups?.[0] !== undefined;

/** The interface of a terminated instance keeps the group in use for a while. */
export const removeFirewall = async (api: AwsApi, firewall: CloudRef): Promise<void> => {
  await poll(api.time, { what: `the security group ${firewall.id} to be out of use`, patienceMs: LAG_MS }, async () => {
    if (!(await hasFirewall(api, firewall))) return true;
    await api.call(firewall.region, 'DeleteSecurityGroup', { GroupId: firewall.id }).catch(tolerate(NOT_FOUND, /^DependencyViolation$/));
    return undefined;
  });
};
