import { SharedRuns, CloudRefused, INSTALLATION_LABEL, type CloudSite, type SiteOrder } from '@holdfast/domain';
import { poll } from '../cloud/reading.js';
import { LAG_MS, type AwsApi } from './aws-api.js';
import { NOT_FOUND, required, tolerate } from './errors.js';
import { setRules } from './firewall.js';
import { Network, REMOVER_LEASE_MS } from './network.js';
import { tagged, where } from './tags.js';

/** Anybody can publish an image under Debian's names, so only the owner tells. */
const DEBIAN_ACCOUNT = '136693071363';
/** Another process was faster, or a read lagged. */
const LOST_RACE = /\.(?:Duplicate|Conflict)$|^RouteAlreadyExists$/;

/** A site's ids are `image`, `rootDevice`, and a subnet under the name of each zone. */
export class Sites {
  /** Clusters that are deployed at once share one run. */
  private readonly shared = new SharedRuns();

  constructor(private readonly api: AwsApi) {}

  async ensure(order: SiteOrder): Promise<CloudSite> {
    const image = await this.shared.run(`image ${order.region} ${order.debianRelease}`, () => this.newestImage(order));
    const polling = { what: `the network and security group of ${order.name}`, patienceMs: LAG_MS + REMOVER_LEASE_MS, firstPauseMs: 250 };
    const site = await poll(this.api.time, polling, () => this.advance(order).catch(tolerate(NOT_FOUND, LOST_RACE)));
    return { ...site, ids: { ...site.ids, ...image } };
  }

  /** The security group comes before the network's parts: it keeps others from removing the VPC. */
  private async advance(order: SiteOrder): Promise<CloudSite | undefined> {
    const { api } = this;
    const { region, name, labels } = order;
    const installation = labels[INSTALLATION_LABEL];
    if (installation === undefined) throw new Error(`The site ${name} lacks the label ${INSTALLATION_LABEL}.`);
    const network = new Network(api, region, installation);
    const groups = await api.list(region, 'DescribeSecurityGroups', where({ 'group-name': name }, labels), (page) => page.SecurityGroups);
    const [group] = groups.sort((a, b) => String(a.VpcId).localeCompare(String(b.VpcId)));
    if (group === undefined) {
      const VpcId = await this.shared.run(`vpc ${region} ${installation}`, () => network.elect());
      const wanted = { VpcId, GroupName: name, Description: 'A database cluster of Holdfast', ...tagged(name, labels, 'security-group') };
      if (VpcId !== undefined) await api.call(region, 'CreateSecurityGroup', wanted);
      return undefined;
    }
    const vpcId = required(group.VpcId, 'VPC of the security group');
    if (!(await network.isUsable(vpcId))) return undefined;
    const subnets = await this.shared.run(vpcId, () => network.complete(vpcId));
    if (subnets === undefined) return undefined;
    await setRules(api, group, order);
    return { firewall: { kind: 'firewall', region, id: required(group.GroupId, 'id of the security group') }, zones: Object.keys(subnets), ids: subnets };
  }

  private async newestImage({ region, debianRelease }: SiteOrder): Promise<CloudSite['ids']> {
    const wanted = { Owners: [DEBIAN_ACCOUNT], ...where({ name: `debian-${debianRelease}-amd64-2*`, architecture: 'x86_64', state: 'available' }) };
    const images = await this.api.list(region, 'DescribeImages', wanted, (page) => page.Images);
    const [image] = images.sort((a, b) => String(b.Name).localeCompare(String(a.Name)));
    if (image !== undefined) return { image: required(image.ImageId, 'id of the image'), rootDevice: required(image.RootDeviceName, 'root device') };
    const remedy = `Choose another region or HOLDFAST_CLOUD_DEBIAN, or add the owner ${DEBIAN_ACCOUNT} to the account's allowed AMIs.`;
    throw new CloudRefused('cloud-request-refused', `AWS shows no image of Debian ${debianRelease} in ${region}. ${remedy}`);
  }
}
