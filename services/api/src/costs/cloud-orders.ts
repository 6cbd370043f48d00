import {
  ADDITION,
  chooseMachine,
  chooseResized,
  endpointOnNodesFor,
  findNode,
  floatingAddressIn,
  HOST_PLAN,
  isCloudProvider,
  leastPlanFor,
  makesCluster,
  planFaults,
  primaryOf,
  RESIZE,
  topologyOf,
  whyTooSmallToJoin,
  type Addition,
  type CloudAccountEntry,
  type CloudMachine,
  type CloudOrder,
  type Cluster,
  type ClusterNode,
  type Dated,
  type DeployClusterInput,
  type ExistingCluster,
  type Fault,
  type OperationRequest,
  type RegionOffer,
  type ResizeOrder,
  type SizeWish,
  type SupplyScope,
} from '@holdfast/domain';
import { findEngine, specOf, traitsOf } from '@holdfast/engines/specs';
import { operationNamed } from '@holdfast/workflows/operations';
import type { ApiDependencies } from '../api-dependencies.js';
import type { Offers } from '../catalogue/offers.js';
import type { ClusterLocator } from '../clusters/cluster-locator.js';
import { Problem } from '../problems/problem.js';

/** For the operating system and the engine's programs. */
const SYSTEM_BYTES = 3 * 1024 ** 3;
/** Room for the log that is written during a copy. */
const HEADROOM = 1.1;

type Asked = Addition & Pick<SizeWish, 'plan' | 'size' | 'disk'> & { readonly region?: string };
type Chosen = Pick<CloudOrder, 'machine' | 'warnings'>;
type OnCloud = ExistingCluster & Required<Pick<ExistingCluster, 'cloud' | 'cloudAccountId'>>;

const invalid = (fault: Fault): Problem => new Problem(422, fault.code, fault.detail, { errors: [fault] });

const chosen = (offer: Dated<RegionOffer>, wish: SizeWish): Chosen => {
  const choice = chooseMachine(offer, wish);
  if ('fault' in choice) throw invalid(choice.fault);
  return choice;
};

const runsOnCloud = (cluster: Cluster): cluster is OnCloud => cluster.status === 'running' && cluster.cloud !== undefined;

/** The primary's, so that the default follows a cluster that was resized by replacing its nodes. */
const usualMachineOf = (cluster: ExistingCluster): CloudMachine | undefined => (primaryOf(cluster) ?? cluster.nodes[0])?.cloud ?? cluster.cloud?.machine;

const needsOfRestore = ({ restores }: SupplyScope = {}): SizeWish['needs'] =>
  restores && { diskBytes: SYSTEM_BYTES + restores.bytes * HEADROOM, memoryBytes: restores.isInMemory ? restores.bytes : 0 };

/** Chooses the account, sizes and prices for requests that order machines from a cloud. Other requests never reach the catalogue. */
export class CloudOrders {
  constructor(
    private readonly ports: Pick<ApiDependencies, 'clouds' | 'nodes'>,
    private readonly offers: Pick<Offers, 'whyNotAllowed'>,
    private readonly locator: Pick<ClusterLocator, 'load'>,
  ) {}

  /** Returns the request with its `cloudOrder`. Throws a Problem if that cannot be had. */
  async complete(project: string, cluster: Cluster, request: OperationRequest, scope?: SupplyScope): Promise<OperationRequest> {
    const { kind, input } = request;
    if (kind === RESIZE && cluster.status !== 'absent') return { kind, input: { ...input, ...(await this.forResize(cluster, input)) } };
    let cloudOrder: CloudOrder | undefined;
    if (makesCluster(kind)) cloudOrder = await this.forCluster(project, input as DeployClusterInput, scope);
    else if (operationNamed(kind).makesNodes === true && runsOnCloud(cluster)) {
      cloudOrder = await (kind === ADDITION ? this.forAddition(cluster, input) : this.forSuccessors(cluster, input, scope));
    }
    return cloudOrder === undefined ? request : { kind, input: { ...input, plan: HOST_PLAN, cloudOrder } };
  }

  private async forCluster(project: string, input: DeployClusterInput, scope?: SupplyScope): Promise<CloudOrder | undefined> {
    const { provider, engine, plan } = input;
    if (!isCloudProvider(provider)) return undefined;
    // The rules of a deployment refuse these.
    const isUnknown = findEngine(engine) === undefined || planFaults('plan', plan, provider).length > 0;
    if (isUnknown || this.offers.whyNotAllowed(provider) !== undefined) return undefined;
    const source = input.source && (await this.locator.load({ project }, input.source.clusterId))?.cluster;
    const { id: accountId } = await this.accountFor(project, input, source?.cloudAccountId);
    const offer = await this.offerIn(accountId, input.region);
    const model = source?.provider === provider ? usualMachineOf(source) : undefined;
    // The cheapest size may have too little memory for the engine.
    const least = plan === HOST_PLAN && (input.size ?? model) === undefined ? leastPlanFor(findEngine(engine)) : undefined;
    const nodes = chosen(offer, { ...input, ...(least !== undefined && { plan: least }), model, needs: needsOfRestore(scope) });
    if (!topologyOf(input).hasEndpoint) return { accountId, ...nodes };
    // An endpoint with a machine of its own needs the address's price when it moves onto the nodes.
    const order = { accountId, ...nodes, floatingAddress: floatingAddressIn(offer) };
    if (endpointOnNodesFor(input) !== undefined) return order;
    const endpoint = chosen(offer, {});
    return { ...order, endpointMachine: endpoint.machine, warnings: [...new Set([...nodes.warnings, ...endpoint.warnings])] };
  }

  private async forAddition(cluster: OnCloud, asked: Asked): Promise<CloudOrder | undefined> {
    const { plan, size, disk, region, replace } = asked;
    if (planFaults('plan', plan ?? HOST_PLAN, cluster.provider).length > 0) return undefined;
    // As for the watcher, the lost node's machine is ordered again.
    if (replace !== undefined && (plan ?? size ?? disk ?? region) === undefined) return undefined;
    const lost = findNode(cluster, replace ?? '');
    const sources = cluster.nodes.filter((node) => node !== lost && node.status === 'active' && node.shard === (lost?.shard ?? asked.shard));
    const offer = await this.offerIn(cluster.cloudAccountId, region ?? lost?.cloud?.region ?? cluster.region, cluster.region);
    const { machine, warnings } = chosen(offer, { ...asked, model: lost?.cloud ?? usualMachineOf(cluster), needs: await this.needsOfCopy(cluster, sources) });
    const tooSmall = whyTooSmallToJoin(specOf(cluster.engine), cluster, machine.memoryBytes);
    if (tooSmall !== undefined)
      throw invalid({ field: 'size', code: 'size-too-small', detail: `Size ${machine.size} is too small for ${cluster.name}: ${tooSmall}` });
    const isLikeForLike = lost?.cloud?.size === machine.size && lost.cloud.diskBytes === machine.diskBytes && lost.cloud.region === machine.region;
    return { accountId: cluster.cloudAccountId, machine, warnings, isLikeForLike };
  }

  private async forSuccessors(cluster: OnCloud, asked: Asked, scope?: SupplyScope): Promise<CloudOrder> {
    const { cloudAccountId: accountId, cloud, nodes } = cluster;
    const needs = scope?.restores === undefined ? await this.needsOfCopy(cluster, nodes) : needsOfRestore(scope);
    const successors: Record<string, CloudMachine> = {};
    for (const { id, cloud: model = cloud.machine } of nodes) {
      successors[id] = chosen(await this.offerIn(accountId, model.region), { ...asked, model, needs }).machine;
    }
    return { accountId, machine: cloud.machine, successors, warnings: [] };
  }

  /** On every provider, it adds what the nodes use. */
  private async forResize(cluster: ExistingCluster, { plan, size, disk }: Asked): Promise<ResizeOrder> {
    const samples = await this.ports.nodes.samples.latest([cluster.id]);
    const used = Object.fromEntries(samples.map(({ nodeId, values: { memoryUsedBytes, diskUsedBytes } }) => [nodeId, { memoryUsedBytes, diskUsedBytes }]));
    const { cloud, cloudAccountId: accountId = '', nodes, provider } = cluster;
    // The operation refuses a missing or unknown plan.
    if (cloud === undefined || (plan ?? size ?? disk) === undefined || planFaults('plan', plan ?? HOST_PLAN, provider).length > 0) return { used };
    const choose = async (model = cloud.machine): Promise<Chosen> => {
      const choice = chooseResized(await this.offerIn(accountId, model.region), model, { plan, size, disk });
      if ('fault' in choice) throw invalid(choice.fault);
      return choice;
    };
    const successors: Record<string, CloudMachine> = {};
    for (const node of nodes) successors[node.id] = (await choose(node.cloud)).machine;
    return { used, plan: HOST_PLAN, cloudOrder: { accountId, ...(await choose(usualMachineOf(cluster))), successors } };
  }

  /** What the least filled source uses. One that was not measured counts as full, and a machine like a source's always suffices. */
  private async needsOfCopy({ id, engine }: ExistingCluster, sources: readonly ClusterNode[]): Promise<SizeWish['needs']> {
    if (sources.length === 0) return undefined;
    const samples = new Map((await this.ports.nodes.samples.latest([id])).map(({ nodeId, values }) => [nodeId, values]));
    const least = (used: 'diskUsedBytes' | 'memoryUsedBytes', total: 'diskBytes' | 'memoryBytes'): number =>
      Math.min(...sources.flatMap((node) => [(samples.get(node.id)?.[used] ?? Infinity) * HEADROOM, node.cloud?.[total] ?? Infinity]));
    return {
      diskBytes: least('diskUsedBytes', 'diskBytes'),
      memoryBytes: traitsOf(engine).dataFiles?.isInMemory === true ? least('memoryUsedBytes', 'memoryBytes') : 0,
    };
  }

  private async accountFor(project: string, { provider, account }: DeployClusterInput, inheritedId: string | undefined): Promise<CloudAccountEntry> {
    const own = (await this.ports.clouds.accounts.list()).filter((entry) => entry.project === project && entry.provider === provider);
    const found = own.find(({ id, name }) => (account === undefined ? own.length === 1 || id === inheritedId : [id, name].includes(account.toLowerCase())));
    if (found !== undefined) return found;
    const refusal = (code: string, has: string): Problem => invalid({ field: 'account', code, detail: `Project ${project} has ${has}` });
    if (own.length === 0) throw refusal('no-cloud-account', `no account at ${provider}. Add one with ./holdfast accounts add NAME --provider ${provider}.`);
    const names = own.map(({ name }) => name).join(', ');
    if (account === undefined) throw refusal('account-required', `several accounts at ${provider}: ${names}. Choose one with --account.`);
    throw refusal('unknown-cloud-account', `no account ${account} at ${provider}. It has: ${names}.`);
  }

  /** @param home the region whose private network `region` must share */
  private async offerIn(accountId: string, region: string, home = region): Promise<Dated<RegionOffer>> {
    const { catalogue } = this.ports.clouds;
    const { regions } = await catalogue.regions(accountId);
    if (!regions.some(({ id }) => id === region)) {
      throw invalid({
        field: 'region',
        code: 'unknown-region',
        detail: `The cloud has no region ${region}. Known: ${regions.map(({ id }) => id).join(', ')}.`,
      });
    }
    const near = regions.filter(({ network }) => network === regions.find(({ id }) => id === home)?.network).map(({ id }) => id);
    if (!near.includes(region)) {
      const detail = `Region ${region} does not share a private network with ${home}, so its nodes could not replicate. Possible: ${near.join(', ') || 'none'}.`;
      throw invalid({ field: 'region', code: 'region-in-other-network', detail });
    }
    return catalogue.offer(accountId, region);
  }
}
