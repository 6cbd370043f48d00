// moto keeps the allocations and their tags. It knows no second private address, so associations are kept here.
import { randomBytes } from 'node:crypto';
import type * as Ec2 from '@aws-sdk/client-ec2';
import { inState } from './instances.js';
import { Refusal } from './moto.js';
import type { ElasticIp, Handlers, Region } from './region.js';

const ADDRESS_QUOTA = 5;

const addressOf = (region: Region, id = ''): ElasticIp => {
  const address = region.addresses.get(id);
  if (address === undefined || region.lags(id, region.faults.lagMs)) throw new Refusal('InvalidAllocationID.NotFound', `There is no allocation ${id}`);
  return address;
};

export const ADDRESSES: Handlers = {
  AllocateAddress: async ({ addresses, faults, context }, _, pass) => {
    if (addresses.size >= (faults.addressQuota ?? ADDRESS_QUOTA)) throw new Refusal('AddressLimitExceeded', 'The limit of addresses is reached');
    const answer = await pass<Ec2.AllocateAddressResult>();
    const address = context.machines.newFloatingAddress();
    addresses.set(answer.AllocationId!, { address, moves: 0 });
    return { ...answer, PublicIp: address };
  },
  DescribeAddresses: async (region, { AllocationIds = [], Filters }: Ec2.DescribeAddressesRequest, pass) => {
    for (const id of AllocationIds) addressOf(region, id);
    const holders = Filters?.find(({ Name }) => Name === 'instance-id')?.Values;
    const { Addresses = [] } = await (holders ? region.moto<Ec2.DescribeAddressesResult>('DescribeAddresses') : pass<Ec2.DescribeAddressesResult>());
    const shown = Addresses.filter(({ AllocationId }) => !region.lags(AllocationId!, region.faults.lagMs)).map((one): Ec2.Address => {
      const { address, holder } = addressOf(region, one.AllocationId);
      const target = { InstanceId: holder?.server.id, NetworkInterfaceId: holder?.server.interfaceId, PrivateIpAddress: holder?.privateAddress };
      return { ...one, ...target, PublicIp: address, AssociationId: holder?.associationId };
    });
    return { Addresses: shown.filter(({ InstanceId }) => holders?.includes(InstanceId!) ?? true) };
  },
  AssociateAddress: async (region, input: Ec2.AssociateAddressRequest) => {
    const address = addressOf(region, input.AllocationId);
    const server = region.living().find(({ id, interfaceId }) => id === input.InstanceId || interfaceId === input.NetworkInterfaceId);
    if (server === undefined) throw new Refusal('InvalidNetworkInterfaceID.NotFound', `There is no interface ${input.NetworkInterfaceId}`);
    const machine = inState(server, 'running', 'stopping', 'stopped').machine!;
    const privateAddress = input.PrivateIpAddress ?? machine.privateAddress;
    if (![machine.privateAddress, server.hasSecondAddress && machine.secondAddress].includes(privateAddress)) {
      throw new Refusal('InvalidParameterValue', `${server.interfaceId} does not have ${privateAddress}`);
    }
    if (address.holder && !input.AllowReassociation) throw new Refusal('Resource.AlreadyAssociated', `${address.address} is associated already`);
    const associationId = `eipassoc-${randomBytes(8).toString('hex')}`;
    region.created.set(associationId, region.created.get(input.AllocationId!)!);
    const move = (address.moves += 1);
    const arrive = async (): Promise<void> => {
      if (move !== address.moves || server.reason !== undefined) return;
      await region.context.machines.route(address.address, machine);
      address.holder = { associationId, server, privateAddress };
    };
    if (region.faults.addressMoveMs) void region.later(region.faults.addressMoveMs, () => region.inTurn(arrive));
    else await arrive();
    return { AssociationId: associationId };
  },
  DisassociateAddress: async (region, { AssociationId }: Ec2.DisassociateAddressRequest) => {
    const address = [...region.addresses.values()].find(({ holder }) => holder && holder.associationId === AssociationId);
    if (address === undefined) throw new Refusal('InvalidAssociationID.NotFound', `There is no association ${AssociationId}`);
    return region.disassociate(address);
  },
  ReleaseAddress: async (region, { AllocationId }: Ec2.ReleaseAddressRequest, pass) => {
    const address = addressOf(region, AllocationId);
    if (address.holder) throw new Refusal('InvalidIPAddress.InUse', `${address.address} is in use`);
    address.moves += 1;
    region.addresses.delete(AllocationId!);
    return pass();
  },
};
