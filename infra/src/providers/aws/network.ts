// The installation's VPC in one region, with a subnet for each zone, a gateway and a route table. Any number of processes may build or remove it at once.
import { randomUUID } from 'node:crypto';
import type { InternetGateway, RouteTable, Subnet, Vpc } from '@aws-sdk/client-ec2';
import { INSTALLATION_LABEL, type CloudLabels, type CloudRef } from '@holdfast/domain';
import { poll } from '../cloud/reading.js';
import { LAG_MS, type AwsApi } from './aws-api.js';
import { NOT_FOUND, required, tolerate } from './errors.js';
import { tagged, where } from './tags.js';

export const EVERYWHERE = '0.0.0.0/0';
const PREFIX = '10.210';
/** Ties a gateway to its VPC while it is not attached. */
const VPC_TAG = 'holdfast:vpc';
/**
 * A remover sets this tag and then looks for security groups; a new cluster creates its group and then looks for this tag. So one of them sees the other.
 * The key ends in the remover's id. The value is the time after which the remover counts as dead.
 */
const REMOVING_TAG = 'holdfast:removing:';
export const REMOVER_LEASE_MS = 300_000;
/** Lets another process's write of the same moment become visible. */
const SETTLE_MS = 2000;
const IN_USE = /^DependencyViolation$/;

const getVpc = async (api: AwsApi, region: string, id: string): Promise<Vpc | undefined> =>
  (await api.call(region, 'DescribeVpcs', { VpcIds: [id] }).catch(tolerate(NOT_FOUND)))?.Vpcs?.[0];

const isAttached = ({ Attachments = [] }: InternetGateway): boolean => Attachments.length > 0;

export class Network {
  private readonly labels: CloudLabels;
  private readonly name: string;

  constructor(
    private readonly api: AwsApi,
    private readonly region: string,
    installation: string,
  ) {
    this.labels = { [INSTALLATION_LABEL]: installation };
    this.name = `holdfast-${installation}`;
  }

  /** Finds or creates the VPC. Of several, all but one are deleted; AWS refuses that for one that has got a security group, which therefore wins. */
  async elect(): Promise<string | undefined> {
    const { api, region } = this;
    let ids = await this.vpcIds();
    if (ids.length === 0) {
      await api.call(region, 'CreateVpc', { CidrBlock: `${PREFIX}.0.0/16`, ...tagged(this.name, this.labels, 'vpc') }).catch(async (error: unknown) => {
        // The answer may be lost, or another process may have used up the quota.
        if ((await this.vpcIds()).length === 0) throw error;
      });
      await api.time.sleep(SETTLE_MS);
      ids = await this.listed('VPC', () => this.vpcIds());
    }
    for (const VpcId of ids.toReversed()) {
      if (ids.length > 1 && (await api.call(region, 'DeleteVpc', { VpcId }).catch(tolerate(IN_USE)))) ids = ids.filter((id) => id !== VpcId);
    }
    return ids[0];
  }

  /** Ask only after the cluster's security group is listed. */
  async isUsable(vpcId: string): Promise<boolean> {
    const vpc = await getVpc(this.api, this.region, vpcId);
    return vpc?.State === 'available' && !vpc.Tags?.some(({ Key, Value }) => Key?.startsWith(REMOVING_TAG) && Number(Value) > this.api.time.now());
  }

  /** Adds the parts that are missing, and returns the subnets' ids by zone. Call it again after undefined, or after it has lost a race. */
  async complete(VpcId: string): Promise<Record<string, string> | undefined> {
    const { api, region } = this;
    const subnets = await this.ensureSubnets(VpcId);
    const GatewayId = await this.ensureGateway(VpcId);
    if (GatewayId === undefined) return undefined;
    const subnetIds = Object.values(subnets);
    const tables = await this.routeTables(VpcId);
    // Subnets are removed before the table, so a later table gets another token.
    const order = { VpcId, ClientToken: subnetIds[0], ...tagged(this.name, this.labels, 'route-table') };
    const { RouteTableId, Routes = [] } = tables[0] ?? required((await api.call(region, 'CreateRouteTable', order)).RouteTable, 'route table');
    if (!Routes.some((route) => route.DestinationCidrBlock === EVERYWHERE)) {
      await api.call(region, 'CreateRoute', { RouteTableId, DestinationCidrBlock: EVERYWHERE, GatewayId });
    }
    const routed = tables.flatMap(({ Associations = [] }) => Associations.map(({ SubnetId }) => SubnetId));
    for (const SubnetId of subnetIds.filter((id) => !routed.includes(id))) {
      await api.call(region, 'AssociateRouteTable', { RouteTableId, SubnetId }).catch(tolerate(/^Resource\.AlreadyAssociated$/));
    }
    return subnets;
  }

  /** Stops as soon as a cluster joins, which then puts back what is missing. The VPC goes last, so that its parts can be found after a kill. */
  async remove(VpcId: string): Promise<void> {
    const { api, region } = this;
    if ((await this.hasGroups(VpcId)) || (await this.hasInterfaces(VpcId))) return;
    const Key = REMOVING_TAG + randomUUID();
    const mark = (): Promise<unknown> =>
      api.call(region, 'CreateTags', { Resources: [VpcId], Tags: [{ Key, Value: String(api.time.now() + REMOVER_LEASE_MS) }] }).catch(tolerate(NOT_FOUND));
    try {
      await mark();
      await api.time.sleep(SETTLE_MS);
      for (const deletion of await this.deletions(VpcId)) {
        const outcome = await poll(api.time, { what: `what still depends on the VPC ${VpcId} to go`, patienceMs: 60_000 }, async () => {
          if (!(await mark()) || (await this.hasGroups(VpcId))) return 'stop';
          return deletion()
            .catch(tolerate(NOT_FOUND, /^Gateway\.NotAttached$/))
            .then(() => 'deleted', tolerate(IN_USE));
        });
        if (outcome === 'stop') return;
      }
      await poll(api.time, { what: `the VPC ${VpcId} to go`, patienceMs: LAG_MS }, async () => ((await getVpc(api, region, VpcId)) ? undefined : true));
    } finally {
      if (await getVpc(api, region, VpcId)) await api.call(region, 'DeleteTags', { Resources: [VpcId], Tags: [{ Key }] }).catch(tolerate(NOT_FOUND));
    }
  }

  private async deletions(VpcId: string): Promise<(() => Promise<unknown>)[]> {
    const { api, region } = this;
    const [subnets, tables, gateways] = await Promise.all([this.subnets(VpcId), this.routeTables(VpcId), this.gateways(VpcId)]);
    return [
      ...subnets.map((subnet) => () => api.call(region, 'DeleteSubnet', { SubnetId: subnet.SubnetId })),
      ...tables.map((table) => () => api.call(region, 'DeleteRouteTable', { RouteTableId: table.RouteTableId })),
      ...gateways.flatMap(({ InternetGatewayId }) => [
        () => api.call(region, 'DetachInternetGateway', { InternetGatewayId, VpcId }),
        () => api.call(region, 'DeleteInternetGateway', { InternetGatewayId }),
      ]),
      () => api.call(region, 'DeleteVpc', { VpcId }),
    ];
  }

  /** A subnet's range follows from its zone's letter, so AWS refuses a second one. */
  private async ensureSubnets(VpcId: string): Promise<Record<string, string>> {
    const { api, region } = this;
    const [{ AvailabilityZones }, found] = await Promise.all([
      api.call(region, 'DescribeAvailabilityZones', where({ 'zone-type': 'availability-zone', state: 'available' })),
      this.subnets(VpcId),
    ]);
    const zones = required(AvailabilityZones, 'zones').map(({ ZoneName }) => required(ZoneName, 'name of a zone'));
    const ids: Record<string, string> = {};
    for (const zone of zones.sort()) {
      const CidrBlock = `${PREFIX}.${(Number.parseInt(zone.slice(-1), 36) - 10) * 8}.0/21`;
      const order = { VpcId, AvailabilityZone: zone, CidrBlock, ...tagged(`${this.name}-${zone}`, this.labels, 'subnet') };
      const subnet = found.find(({ AvailabilityZone }) => AvailabilityZone === zone) ?? (await api.call(region, 'CreateSubnet', order)).Subnet;
      ids[zone] = required(subnet?.SubnetId, 'id of a subnet');
    }
    return ids;
  }

  /** AWS attaches only one to a VPC. The others are deleted once that is seen. */
  private async ensureGateway(VpcId: string): Promise<string | undefined> {
    const { api, region } = this;
    let gateways = await this.gateways(VpcId);
    if (gateways.length === 0) {
      await api
        .call(region, 'CreateInternetGateway', tagged(this.name, { ...this.labels, [VPC_TAG]: VpcId }, 'internet-gateway'))
        .catch(async (error: unknown) => {
          if ((await this.gateways(VpcId)).length === 0) throw error;
        });
      gateways = await this.listed('internet gateway', () => this.gateways(VpcId));
    }
    const attached = gateways.find(isAttached);
    if (attached === undefined) {
      const lostRace = tolerate(/^(?:Resource\.AlreadyAssociated|InvalidParameterValue)$/);
      await api.call(region, 'AttachInternetGateway', { VpcId, InternetGatewayId: gateways[0]?.InternetGatewayId }).catch(lostRace);
      return undefined;
    }
    for (const { InternetGatewayId } of gateways.filter((gateway) => !isAttached(gateway)))
      await api.call(region, 'DeleteInternetGateway', { InternetGatewayId });
    return attached.InternetGatewayId;
  }

  private listed<T>(what: string, list: () => Promise<T[]>): Promise<T[]> {
    return poll(this.api.time, { what: `the new ${what} in ${this.region}`, patienceMs: LAG_MS }, async () => {
      const found = await list();
      return found.length > 0 ? found : undefined;
    });
  }

  private async vpcIds(): Promise<string[]> {
    const vpcs = await this.api.list(this.region, 'DescribeVpcs', where({}, this.labels), (page) => page.Vpcs);
    return vpcs.map(({ VpcId }) => required(VpcId, 'id of a VPC')).sort();
  }

  private subnets(vpcId: string): Promise<Subnet[]> {
    return this.api.list(this.region, 'DescribeSubnets', where({ 'vpc-id': vpcId }, this.labels), (page) => page.Subnets);
  }

  private routeTables(vpcId: string): Promise<RouteTable[]> {
    return this.api.list(this.region, 'DescribeRouteTables', where({ 'vpc-id': vpcId }, this.labels), (page) => page.RouteTables);
  }

  private gateways(vpcId: string): Promise<InternetGateway[]> {
    return this.api.list(this.region, 'DescribeInternetGateways', where({}, { ...this.labels, [VPC_TAG]: vpcId }), (page) => page.InternetGateways);
  }

  private async hasGroups(vpcId: string): Promise<boolean> {
    const groups = await this.api.list(this.region, 'DescribeSecurityGroups', where({ 'vpc-id': vpcId }), (page) => page.SecurityGroups);
    return groups.some(({ GroupName }) => GroupName !== 'default');
  }

  private async hasInterfaces(vpcId: string): Promise<boolean> {
    return (await this.api.list(this.region, 'DescribeNetworkInterfaces', where({ 'vpc-id': vpcId }), (page) => page.NetworkInterfaces)).length > 0;
  }
}

export const removeNetwork = async (api: AwsApi, { region, id }: CloudRef): Promise<void> => {
  const installation = (await getVpc(api, region, id))?.Tags?.find(({ Key }) => Key === INSTALLATION_LABEL)?.Value;
  if (installation !== undefined) await new Network(api, region, installation).remove(id);
};
