import type { Address } from '@aws-sdk/client-ec2';
import { CloudRefused, type CloudAddress, type CloudRef, type SiteName } from '@holdfast/domain';
import { poll } from '../cloud/reading.js';
import { LAG_MS, type AwsApi } from './aws-api.js';
import { NOT_FOUND, required, tolerate } from './errors.js';
import { interfaceOf, isEnding, missing, serverOf, WRONG_STATE, type Instances } from './instances.js';
import { tagged, where } from './tags.js';

const read = async (api: AwsApi, { region, id }: CloudRef, isUrgent = false): Promise<Address | undefined> =>
  (await api.call(region, 'DescribeAddresses', { AllocationIds: [id] }, isUrgent).catch(tolerate(NOT_FOUND)))?.Addresses?.[0];

/** Returns once the address can be read, so that a later "not found" means that it was released. */
export const reserveAddress = async (api: AwsApi, { region, name, labels }: SiteName): Promise<CloudAddress> => {
  const { Addresses = [] } = await api.call(region, 'DescribeAddresses', where({}, labels));
  const [found] = Addresses.sort((a, b) => String(a.AllocationId).localeCompare(String(b.AllocationId)));
  const { AllocationId, PublicIp } = found ?? (await api.call(region, 'AllocateAddress', { Domain: 'vpc', ...tagged(name, labels, 'elastic-ip') }));
  const address: CloudAddress = { kind: 'address', region, id: required(AllocationId, 'id of the Elastic IP'), address: required(PublicIp, 'Elastic IP') };
  if (found === undefined) await poll(api.time, { what: `the new Elastic IP ${address.address}`, patienceMs: LAG_MS }, () => read(api, address));
  return address;
};

/** To the second private address: on the first, it would replace the public address by which Holdfast reaches the machine. */
export const pointAddress = async (api: AwsApi, instances: Instances, address: CloudAddress, server: CloudRef): Promise<void> => {
  const { region, id: AllocationId } = address;
  const target = await instances.steer(server, `to take ${address.address}`, true, async (instance) => {
    if (instance === undefined || isEnding(instance)) throw missing(server);
    if ((await read(api, address, true)) === undefined) {
      throw new CloudRefused('cloud-request-refused', `AWS has no Elastic IP ${address.address} in ${region}. It was released outside Holdfast.`);
    }
    const PrivateIpAddress = required(serverOf(region, instance).secondAddress, `second private address of ${server.id}`);
    const to = { NetworkInterfaceId: interfaceOf(instance)?.NetworkInterfaceId, PrivateIpAddress };
    // Also if it seems to be there: the read may date from before another move.
    await api.call(region, 'AssociateAddress', { AllocationId, ...to, AllowReassociation: true }, true);
    return to;
  });
  await poll(api.time, { what: `${address.address} to reach ${server.id}`, patienceMs: 120_000, firstPauseMs: 250, longestPauseMs: 1000 }, async () => {
    const now = await read(api, address, true);
    return (now?.NetworkInterfaceId === target.NetworkInterfaceId && now?.PrivateIpAddress === target.PrivateIpAddress) || undefined;
  });
};

export const releaseAddress = async (api: AwsApi, address: CloudRef): Promise<void> => {
  const { region, id: AllocationId } = address;
  await poll(api.time, { what: `the release of the Elastic IP ${AllocationId}`, patienceMs: LAG_MS, firstPauseMs: 250 }, async () => {
    const found = await read(api, address);
    if (found === undefined) return true;
    const { AssociationId } = found;
    const step = AssociationId ? api.call(region, 'DisassociateAddress', { AssociationId }) : api.call(region, 'ReleaseAddress', { AllocationId });
    // AuthFailure is also the answer for an address that is still associated. Bad credentials fail the next read.
    await step.catch(tolerate(NOT_FOUND, WRONG_STATE, /^(?:InvalidIPAddress\.InUse|AuthFailure)$/)).catch(async (error: unknown) => {
      // What has just gone has no tags, so the policy may refuse the step.
      const now = await read(api, address);
      if (now !== undefined && now.AssociationId === AssociationId) throw error;
    });
    return undefined;
  });
};
