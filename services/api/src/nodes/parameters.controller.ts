import { traitsOf } from '@holdfast/engines/specs';
import type { ExistingCluster, ParameterReading } from '@holdfast/domain';
import { knownDefaultsOf } from '@holdfast/workflows/operations';
import { Controller, Get, Inject, Param } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { NodeGateway } from './node-gateway.js';

const parameter = z
  .object({
    name: z.string(),
    value: z.string().optional().meta({ description: 'What the server runs with; if it was not asked, the recorded value. Absent if that is unknown.' }),
    default: z.string().optional().meta({ description: 'What a reset gives: Holdfast’s value, or the server’s own. Absent if that is unknown.' }),
    setTo: z.string().optional().meta({ description: 'The value that a user has set.' }),
    needsRestart: z.boolean().meta({ description: 'Whether a new value may take effect only after a restart.' }),
    description: z.string().optional().meta({ description: 'From the server.' }),
  })
  .meta({ id: 'Parameter' });

const parametersView = z
  .object({
    node: z.string().optional().meta({ description: 'The node that the values were read from.' }),
    notRead: z.string().optional().meta({ description: 'Why no server was read. Only the values that Holdfast has recorded are listed then.' }),
    items: z.array(parameter).meta({ description: 'Those that users have set come first, then those that Holdfast tunes.' }),
  })
  .meta({ id: 'ClusterParameters' });
type ParametersView = z.infer<typeof parametersView>;

type Asked = Omit<ParametersView, 'items'> & { readonly readings?: readonly ParameterReading[] };

@ApiTags('clusters')
@Controller('v1/clusters/:cluster')
export class ParametersController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(NodeGateway) private readonly gateway: NodeGateway,
  ) {}

  @Get('parameters')
  @Answers(200, 'Lists the server parameters that can be set, with their values and defaults, and whether a change needs a restart.', parametersView)
  async parameters(@Context() context: RequestContext, @Param('cluster') given: string): Promise<ParametersView> {
    const { cluster } = await this.locator.findOr404(context, given);
    const { readings = [], ...source } = await this.ask(cluster);
    return { ...source, items: itemsOf(cluster, readings) };
  }

  /** The list must open while a bad value keeps the server down. */
  private async ask(cluster: ExistingCluster): Promise<Asked> {
    const node = cluster.nodes.find(({ role, status }) => !role.endsWith('replica') && status === 'active');
    if (node === undefined || cluster.status !== 'running') return { notRead: `Cluster ${cluster.name} has no running primary.` };
    try {
      const readings = await this.gateway.call({ cluster, node }, 'readParameters', { clusterId: cluster.id, nodeId: node.id });
      return readings.length > 0 ? { node: node.name, readings } : { notRead: 'Holdfast does not read parameters from the servers of this engine.' };
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      return { notRead: error.detail };
    }
  }
}

const itemsOf = (cluster: ExistingCluster, readings: readonly ParameterReading[]): ParametersView['items'] => {
  const spec = traitsOf(cluster.engine).parameters;
  const [known, read] = [knownDefaultsOf(cluster), new Map(readings.map((reading) => [reading.name, reading]))];
  const set = new Map(Object.entries(cluster.parameters ?? {}).flatMap(([name, value]) => (value === null ? [] : [[name, value] as const])));
  const open = [...spec.names, ...read.keys()].filter((name) => typeof spec.ruleOf(name, cluster.version) !== 'string').sort();
  return [...new Set([...[...set.keys()].sort(), ...open.filter((name) => known.has(name)), ...open])].map((name) => {
    const { value, description, default: ofServer } = read.get(name) ?? {};
    const setTo = set.get(name);
    // A server remembers the default from before the user's change, which a resize may have outdated.
    const afterReset = setTo === undefined ? (ofServer ?? known.get(name)) : (known.get(name) ?? ofServer);
    return { name, value: value ?? setTo ?? afterReset, default: afterReset, setTo, needsRestart: spec.mayNeedRestart(name), description };
  });
};
