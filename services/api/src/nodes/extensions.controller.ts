import { extensionsOf, findExtensions, type ClusterNode, type ExistingCluster, type ExtensionPackage, type ExtensionVersions } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { AnswerOf } from '@holdfast/infra/relay';
import { Controller, Get, Inject, Param } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { READ_MODELS, type ReadModels } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { NodeGateway } from './node-gateway.js';

const STATUS =
  '`included`: it came with the server’s programs, and can be created without being added. `available`: it can be added if the nodes’ sources have it.';
const IN_SOURCES =
  'Whether a node’s package lists have it. Otherwise hosts may still get it from the source of the engine’s makers. Absent while no node answers.';

const extensionsView = z
  .object({
    items: z.array(
      z.object({
        name: z.string(),
        description: z.string(),
        status: z.enum(['added', 'included', 'available']).meta({ description: STATUS }),
        version: z.string().optional().meta({ description: 'As installed on the primary, or else a replica. Absent while no node answers.' }),
        needsRestart: z.boolean().meta({ description: 'Adding it restarts the servers.' }),
        usage: z.string().meta({ description: 'How to use it once it is added.' }),
        package: z.string().optional().meta({ description: 'The package that holds it, if the nodes’ sources have one.' }),
        isInSources: z.boolean().optional().meta({ description: IN_SOURCES }),
        needsConsent: z.boolean().meta({ description: 'Adding it needs `allowSuperuser`.' }),
        risk: z.string().optional().meta({ description: 'Why it may let its users become superusers.' }),
        requires: z.array(z.string()).optional().meta({ description: 'The extensions that are added with it.' }),
      }),
    ),
  })
  .meta({ id: 'ClusterExtensions' });

@ApiTags('clusters')
@Controller('v1/clusters/:cluster')
export class ExtensionsController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(NodeGateway) private readonly gateway: NodeGateway,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
  ) {}

  @Get('extensions')
  @Answers(200, 'Lists the extensions that the cluster has and those that can be added. Empty for an engine without extensions.', extensionsView)
  async extensions(@Context() context: RequestContext, @Param('cluster') given: string): Promise<z.infer<typeof extensionsView>> {
    const { cluster } = await this.locator.findOr404(context, given);
    const [spec, added] = [specOf(cluster.engine), cluster.extensions ?? []];
    const listed = extensionsOf(spec);
    const { versions = {}, packages } = listed.length > 0 && cluster.status === 'running' ? await this.askNodes(cluster) : {};
    const all = findExtensions(spec, [...added, ...[...listed, ...(packages ?? [])].map(({ name }) => name)]);
    return {
      items: all.map(({ name, description, isPreloaded, usage, risk, requires }) => {
        const found = packages?.find((each) => each.name === name);
        const version = Object.hasOwn(versions, name) ? versions[name] : undefined;
        return {
          name,
          description: found?.description ?? description,
          status: added.includes(name) ? 'added' : version === undefined ? 'available' : 'included',
          version,
          needsRestart: isPreloaded,
          usage: usage.replace('CLUSTER', cluster.name),
          package: found?.package,
          isInSources: packages && (found !== undefined || version !== undefined),
          needsConsent: findExtensions(spec, [name]).some((each) => each.risk !== undefined && !added.includes(each.name)),
          risk: risk && `${name} ${risk}.`,
          requires: requires && [...requires],
        };
      }),
    };
  }

  /** Asks all nodes at once, since each that is lost takes seconds to fail. Prefers the primary's answer, unless it is known to be unreachable. */
  private async askNodes(cluster: ExistingCluster): Promise<{ versions?: ExtensionVersions; packages?: readonly ExtensionPackage[] | undefined }> {
    const readings = (await this.readModels.readingsOf(cluster.id)).nodes;
    const rank = ({ id, role }: ClusterNode): number =>
      readings.some(({ nodeId, condition }) => nodeId === id && condition === 'unreachable') ? 2 : Number(role !== 'primary');
    const nodes = cluster.nodes.filter(({ status }) => status === 'active').toSorted((one, other) => rank(one) - rank(other));
    const ask = <Name extends 'readExtensions' | 'readExtensionPackages'>(node: ClusterNode, name: Name): Promise<[PromiseSettledResult<AnswerOf<Name>>]> =>
      Promise.allSettled([this.gateway.call({ cluster, node }, name, { clusterId: cluster.id, nodeId: node.id })]);
    for (const { node, call } of nodes.map((each) => ({ node: each, call: ask(each, 'readExtensions') }))) {
      const versions = unlessProblem(await call);
      if (versions !== undefined) return { versions, packages: unlessProblem(await ask(node, 'readExtensionPackages')) };
    }
    return {};
  }
}

/** A node that does not answer leaves fields out of the list, as their descriptions say. */
const unlessProblem = <Answer>([answer]: [PromiseSettledResult<Answer>]): Answer | undefined => {
  if (answer.status === 'fulfilled') return answer.value;
  if (answer.reason instanceof Problem) return undefined;
  throw answer.reason;
};
