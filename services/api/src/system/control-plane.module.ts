import { CONTROL_PLANE, projectOfCluster, risksOfCluster, risksOfMembers } from '@holdfast/domain';
import { Controller, Get, Inject, Module } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { Answers } from '../http/requests.js';
import { readFleet } from '../what-if/read-fleet.js';

const member = z.object({
  name: z.string(),
  address: z.string(),
  url: z.string().meta({ description: 'Where clients reach the API through this member.' }),
  isLeader: z.boolean().meta({ description: 'Holdfast’s services run here.' }),
  problem: z.string().optional().meta({ description: 'Absent if the member is healthy.' }),
});

const risk = z.object({
  subject: z.string().meta({ description: 'The name of a cluster, or `control plane`.' }),
  project: z.string().optional().meta({ description: 'The cluster’s project.' }),
  severity: z.enum(['outage', 'caveat']).meta({ description: 'outage: some loss would not be survived. caveat: it would, but slowly or on a condition.' }),
  detail: z.string(),
  advice: z.string(),
});

const controlPlaneView = z
  .object({
    members: z.array(member).meta({ description: 'Empty unless Holdfast was spread over three servers.' }),
    survivesAnyLoss: z
      .boolean()
      .optional()
      .meta({ description: 'Holdfast and all clusters would recover from the loss of one server. Absent without members.' }),
    risks: z.array(risk),
  })
  .meta({ id: 'ControlPlane' });

@ApiTags('system')
@Controller('v1/control-plane')
class ControlPlaneController {
  constructor(@Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies) {}

  @Get()
  @Answers(200, 'Shows the servers that run Holdfast, and whether the loss of any one server would be survived.', controlPlaneView)
  async show(): Promise<z.infer<typeof controlPlaneView>> {
    const { controlPlane } = this.dependencies;
    if (controlPlane === undefined) return { members: [], risks: [] };
    const members = await controlPlane.look();
    const fleet = await readFleet(this.dependencies, members, undefined);
    const risks: z.infer<typeof risk>[] = risksOfMembers(members).map((found) => ({ subject: CONTROL_PLANE.name, ...found }));
    for (const placed of fleet.clusters.values()) {
      const about = { subject: placed.cluster.name, project: projectOfCluster(placed.cluster) };
      risks.push(...risksOfCluster(fleet, placed).map((found) => ({ ...about, ...found })));
    }
    const shown = members.map(({ machine: _, isBeingChanged: __, ...member }) => member);
    return { members: shown, survivesAnyLoss: risks.every(({ severity }) => severity !== 'outage'), risks };
  }
}

@Module({ controllers: [ControlPlaneController] })
export class ControlPlaneModule {}
