// The dependencies and quotas that moto does not check.
import type * as Ec2 from '@aws-sdk/client-ec2';
import { filterOf } from '../server/filter.js';
import type { SourceRule } from '../server/types.js';
import { Refusal } from './moto.js';
import { filter, type Handlers, type Pass, type Region, type Server } from './region.js';

const VPC_QUOTA = 5;
const RULE_QUOTA = 60;

const refuseIf = (isInUse: boolean, id: string | undefined): void => {
  if (isInUse) throw new Refusal('DependencyViolation', `Something depends on ${id}`);
};

const gatewayOf = async ({ moto }: Region, vpcId: string): Promise<string | undefined> =>
  (await moto<Ec2.DescribeInternetGatewaysResult>('DescribeInternetGateways', filter('attachment.vpc-id', vpcId))).InternetGateways?.[0]?.InternetGatewayId;

const tableOf = async ({ moto }: Region, subnetId: string): Promise<Ec2.RouteTable | undefined> =>
  (await moto<Ec2.DescribeRouteTablesResult>('DescribeRouteTables', filter('association.subnet-id', subnetId))).RouteTables?.[0];

export const reachesInternet = async (region: Region, { SubnetId, VpcId }: Ec2.Subnet): Promise<boolean> => {
  const route = (await tableOf(region, SubnetId!))?.Routes?.find(({ DestinationCidrBlock }) => DestinationCidrBlock === '0.0.0.0/0');
  return route?.GatewayId !== undefined && route.GatewayId === (await gatewayOf(region, VpcId!));
};

export const applyFirewall = async ({ GroupId, IpPermissions = [] }: Ec2.SecurityGroup, servers: readonly Server[]): Promise<void> => {
  const rulesOf = (protocol: string): SourceRule[] =>
    IpPermissions.filter(({ IpProtocol }) => IpProtocol === protocol).map(({ FromPort = 0, ToPort = 0, IpRanges = [] }) => ({
      ports: Array.from({ length: ToPort - FromPort + 1 }, (_, n) => FromPort + n),
      sources: IpRanges.map(({ CidrIp }) => CidrIp!),
    }));
  for (const { groupId, machine } of servers) if (groupId === GroupId) await machine?.setFirewall(filterOf(rulesOf));
};

const changeRules = async (region: Region, { GroupId }: { GroupId: string }, pass: Pass): Promise<unknown> => {
  const answer = await pass();
  const { SecurityGroups } = await region.moto<Ec2.DescribeSecurityGroupsResult>('DescribeSecurityGroups', { 'GroupId.1': GroupId });
  await applyFirewall(SecurityGroups![0]!, region.living());
  return answer;
};

const lagging =
  (list: string, id: string): Handlers[string] =>
  async (region, _, pass) => ({
    [list]: (await pass<Record<string, Record<string, string>[]>>())[list]?.filter((entry) => !region.lags(entry[id]!, region.faults.networkLagMs)),
  });

export const NETWORKS: Handlers = {
  DescribeVpcs: lagging('Vpcs', 'VpcId'),
  DescribeSubnets: lagging('Subnets', 'SubnetId'),
  DescribeRouteTables: lagging('RouteTables', 'RouteTableId'),
  DescribeInternetGateways: lagging('InternetGateways', 'InternetGatewayId'),
  DescribeSecurityGroups: lagging('SecurityGroups', 'GroupId'),
  AuthorizeSecurityGroupIngress: async (region, input: { GroupId: string; IpPermissions: Ec2.IpPermission[] }, pass) => {
    const { SecurityGroups } = await region.moto<Ec2.DescribeSecurityGroupsResult>('DescribeSecurityGroups', { 'GroupId.1': input.GroupId });
    const all = [...(SecurityGroups![0]!.IpPermissions ?? []), ...input.IpPermissions];
    const count = all.flatMap(({ IpRanges = [], UserIdGroupPairs = [] }) => [...IpRanges, ...UserIdGroupPairs]).length;
    if (count > RULE_QUOTA) throw new Refusal('RulesPerSecurityGroupLimitExceeded', 'The limit of rules is reached');
    return changeRules(region, input, pass);
  },
  RevokeSecurityGroupIngress: changeRules,
  DescribeNetworkInterfaces: async (region, _, pass) => {
    const { NetworkInterfaces = [] } = await pass<Ec2.DescribeNetworkInterfacesResult>();
    const left = NetworkInterfaces.filter((one) => region.living().some(({ interfaceId }) => interfaceId === one.NetworkInterfaceId));
    return { NetworkInterfaces: left.map(({ NetworkInterfaceId, SubnetId, VpcId }) => ({ NetworkInterfaceId, SubnetId, VpcId })) };
  },
  CreateVpc: async ({ moto }, _, pass) => {
    if ((await moto<Ec2.DescribeVpcsResult>('DescribeVpcs')).Vpcs!.length >= VPC_QUOTA) throw new Refusal('VpcLimitExceeded', 'The limit of VPCs is reached');
    return pass();
  },
  CreateSecurityGroup: async ({ moto }, { VpcId }: Ec2.CreateSecurityGroupRequest, pass) => {
    await moto('DescribeVpcs', { 'VpcId.1': VpcId! });
    return pass();
  },
  AttachInternetGateway: async (region, { VpcId }: Ec2.AttachInternetGatewayRequest, pass) => {
    if (await gatewayOf(region, VpcId!)) throw new Refusal('InvalidParameterValue', `${VpcId} has a gateway already`);
    return pass();
  },
  DetachInternetGateway: async (region, { VpcId }: Ec2.DetachInternetGatewayRequest, pass) => {
    const isInUse = region.living().some(({ vpcId }) => vpcId === VpcId);
    refuseIf(isInUse, VpcId);
    return pass();
  },
  DeleteSecurityGroup: async (region, { GroupId }: Ec2.DeleteSecurityGroupRequest, pass) => {
    const isInUse = region.living().some(({ groupId }) => groupId === GroupId);
    refuseIf(isInUse, GroupId);
    return pass();
  },
  DeleteSubnet: async (region, { SubnetId }: Ec2.DeleteSubnetRequest, pass) => {
    const isInUse = region.living().some(({ subnetId }) => subnetId === SubnetId);
    refuseIf(isInUse, SubnetId);
    const AssociationId = (await tableOf(region, SubnetId!))?.Associations?.find((one) => one.SubnetId === SubnetId)?.RouteTableAssociationId;
    if (AssociationId) await region.moto('DisassociateRouteTable', { AssociationId });
    return pass();
  },
  DeleteVpc: async (region, { VpcId }: Ec2.DeleteVpcRequest, pass) => {
    const { SecurityGroups = [] } = await region.moto<Ec2.DescribeSecurityGroupsResult>('DescribeSecurityGroups', filter('vpc-id', VpcId!));
    refuseIf(SecurityGroups.some(({ GroupName }) => GroupName !== 'default') || (await gatewayOf(region, VpcId!)) !== undefined, VpcId);
    return pass();
  },
};
