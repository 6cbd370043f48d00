import {
  dedicatedEndpointOf,
  findKnownPort,
  hasOpenCheck,
  judgeExposure,
  PORTS_OF_MACHINES,
  PORTS_OF_MEMBERS,
  SECURITY_CHECKS,
  traitsOfProvider,
  type ExaminedMachine,
  type ExistingCluster,
  type NamedMachine,
} from '@holdfast/domain';
import { knownPortsOf, specOf } from '@holdfast/engines/specs';
import { Controller, Get, Inject, Param } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { Answers, Context, type RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { NodeGateway } from './node-gateway.js';

const securityView = z
  .object({
    findings: z.array(
      z.object({
        check: z.enum(SECURITY_CHECKS),
        verdict: z.enum(['bad', 'note']).meta({ description: 'A note may be intended.' }),
        machines: z.array(z.string()).readonly().meta({ description: 'Empty if it is about the whole cluster.' }),
        found: z.string(),
        advice: z.string(),
      }),
    ),
    listeners: z.array(
      z.object({
        machine: z.string(),
        protocol: z.enum(['tcp', 'udp']),
        address: z.string(),
        port: z.int(),
        purpose: z.string().optional().meta({ description: 'Absent if Holdfast does not know the port.' }),
      }),
    ),
  })
  .meta({ id: 'ClusterSecurity' });

@ApiTags('clusters')
@Controller('v1/clusters/:cluster')
export class SecurityController {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(NodeGateway) private readonly gateway: NodeGateway,
  ) {}

  @Get('security')
  @Answers(200, 'Asks the machines and servers of a running cluster what is open or unencrypted.', securityView)
  async security(@Context() context: RequestContext, @Param('cluster') name: string): Promise<z.infer<typeof securityView>> {
    const { cluster } = await this.locator.findOr404(context, name);
    if (cluster.status !== 'running') throw new Problem(409, 'node-not-available', `Cluster ${cluster.name} is not running.`);
    const { isOnLoopback, hasHosts } = traitsOfProvider(cluster.provider);
    const spec = specOf(cluster.engine);
    const known = [...knownPortsOf(spec, isOnLoopback), ...PORTS_OF_MACHINES, ...(hasHosts ? PORTS_OF_MEMBERS : [])];
    const endpoint = dedicatedEndpointOf(cluster);
    const own = [...cluster.nodes, ...(endpoint === undefined ? [] : [{ ...endpoint, address: cluster.endpoint?.address }])];
    const machines = await Promise.all(own.map((machine) => this.examine(cluster, machine)));
    return {
      findings: judgeExposure({ ...cluster, hasOpenCheck: hasOpenCheck(cluster, spec.traits.memberChecks?.[cluster.mode]) }, known, machines),
      listeners: machines.flatMap((machine) =>
        ('exposure' in machine ? machine.exposure.listeners : []).map((listener) => {
          const { protocol, address, port } = listener;
          return { machine: machine.name, protocol, address, port, purpose: findKnownPort(known, listener)?.purpose };
        }),
      ),
    };
  }

  /** A machine that does not answer does not hide the others. */
  private async examine(cluster: ExistingCluster, node: NamedMachine & { readonly address?: string | undefined }): Promise<ExaminedMachine> {
    try {
      return { name: node.name, exposure: await this.gateway.call({ cluster, node }, 'readExposure', { clusterId: cluster.id, nodeId: node.id }) };
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      return { name: node.name, problem: error.detail };
    }
  }
}
