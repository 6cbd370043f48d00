import type * as Ec2 from '@aws-sdk/client-ec2';
import type { HeldResource } from '../server/types.js';
import { filter, type Region } from './region.js';

const entry = (kind: HeldResource['kind'], id: string | undefined, tags: Ec2.Tag[] = []): HeldResource => {
  const { Name: name = '', ...labels } = Object.fromEntries(tags.map(({ Key, Value }) => [Key!, Value!]));
  return { kind, id: id!, name, labels };
};

/** By moto's word. A disk without its instance counts as a server, and a gateway without its VPC as a network. */
export const heldIn = async ({ moto, created, servers, addresses }: Region): Promise<HeldResource[]> => {
  if (created.size === 0) return [];
  const living = { ...filter('instance-state-name', 'running'), 'Filter.1.Value.2': 'stopped', MaxResults: '100000' };
  const { Reservations = [] } = await moto<Ec2.DescribeInstancesResult>('DescribeInstances', living);
  const { Volumes = [] } = await moto<Ec2.DescribeVolumesResult>('DescribeVolumes', filter('status', 'available'));
  const { Addresses = [] } = await moto<Ec2.DescribeAddressesResult>('DescribeAddresses');
  const { SecurityGroups = [] } = await moto<Ec2.DescribeSecurityGroupsResult>('DescribeSecurityGroups');
  const { Vpcs = [] } = await moto<Ec2.DescribeVpcsResult>('DescribeVpcs');
  const { InternetGateways = [] } = await moto<Ec2.DescribeInternetGatewaysResult>('DescribeInternetGateways');
  return [
    ...Reservations.flatMap(({ Instances = [] }) => Instances).map(({ InstanceId, Tags, Placement }) => ({
      ...entry('server', InstanceId, Tags),
      zone: Placement?.AvailabilityZone,
      machine: servers.get(InstanceId!)?.machine,
    })),
    ...Volumes.map(({ VolumeId, Tags }) => entry('server', VolumeId, Tags)),
    ...Addresses.map(({ AllocationId, Tags }) => ({ ...entry('address', AllocationId, Tags), machine: addresses.get(AllocationId!)?.holder?.server.machine })),
    ...SecurityGroups.filter(({ GroupName }) => GroupName !== 'default').map(({ GroupId, Tags }) => entry('firewall', GroupId, Tags)),
    ...Vpcs.filter(({ IsDefault }) => !IsDefault).map(({ VpcId, Tags }) => entry('network', VpcId, Tags)),
    ...InternetGateways.filter(({ Attachments }) => !Attachments?.length).map(({ InternetGatewayId, Tags }) => entry('network', InternetGatewayId, Tags)),
  ];
};
