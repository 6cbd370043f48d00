import type { IpPermission, SecurityGroup } from '@aws-sdk/client-ec2';
import type { CloudRef, SiteOrder } from '@holdfast/domain';
import { poll } from '../cloud/reading.js';
import { LAG_MS, type AwsApi } from './aws-api.js';
import { NOT_FOUND, tolerate } from './errors.js';
import { EVERYWHERE } from './network.js';

const toEverybody = ({ IpProtocol, FromPort, ToPort }: IpPermission): IpPermission => ({ IpProtocol, FromPort, ToPort, IpRanges: [{ CidrIp: EVERYWHERE }] });

/** Joins neighbouring ports, since a group takes 60 rules. */
const rulesFor = (IpProtocol: string, ports: readonly number[]): IpPermission[] => {
  const open = new Set(ports);
  return [...open]
    .filter((port) => !open.has(port - 1))
    .map((FromPort) => {
      let ToPort = FromPort;
      while (open.has(ToPort + 1)) ToPort += 1;
      return toEverybody({ IpProtocol, FromPort, ToPort });
    });
};

const without = (rules: readonly IpPermission[], others: readonly IpPermission[]): IpPermission[] =>
  rules.filter((rule) => !others.some((other) => other.IpProtocol === rule.IpProtocol && other.FromPort === rule.FromPort && other.ToPort === rule.ToPort));

/** Opens before it closes, so that a port that stays is never shut. A new group already allows all outgoing traffic. */
export const setPorts = async (api: AwsApi, { GroupId, IpPermissions = [] }: SecurityGroup, { region, tcpPorts, udpPorts }: SiteOrder): Promise<void> => {
  const wanted = [...rulesFor('tcp', tcpPorts), ...rulesFor('udp', udpPorts)];
  const open = IpPermissions.filter(({ IpRanges }) => IpRanges?.some(({ CidrIp }) => CidrIp === EVERYWHERE)).map(toEverybody);
  const admitsPeers = IpPermissions.some((rule) => rule.IpProtocol === '-1' && rule.UserIdGroupPairs?.some((pair) => pair.GroupId === GroupId));
  const missing = [...without(wanted, open), ...(admitsPeers ? [] : [{ IpProtocol: '-1', UserIdGroupPairs: [{ GroupId }] }])];
  const surplus = without(open, wanted);
  if (missing.length > 0) await api.call(region, 'AuthorizeSecurityGroupIngress', { GroupId, IpPermissions: missing });
  if (surplus.length > 0) await api.call(region, 'RevokeSecurityGroupIngress', { GroupId, IpPermissions: surplus });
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
