import { isInForce, POLICIES, projectOfCluster, readBackups, violationsOfCluster, type EventStore, type Policy } from '@holdfast/domain';
import { Body, Controller, Get, Inject, Param, Put } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { allows, requirePermission } from '../access/permissions.js';
import { EVENT_STORE } from '../api-dependencies.js';
import { Answers, Context, reason, type RequestContext } from '../http/requests.js';
import { clustersIn } from '../operations/endpoint-checks.js';
import { notFound } from '../problems/problem.js';
import { ProposalsService } from './proposals.service.js';

const policyBody = z.strictObject({ enabled: z.boolean(), reason }).meta({ id: 'PolicyBody' });

const violation = z.object({ cluster: z.object({ id: z.string(), name: z.string() }), detail: z.string() });

const policyView = z
  .object({
    name: z.string().meta({ description: `One of ${POLICIES.join(', ')}.` }),
    summary: z.string(),
    enabled: z.boolean(),
    endsAt: z.iso.datetime().optional().meta({ description: 'One owner has turned it off; a second can make that take effect sooner.' }),
    endedBy: z.string().optional(),
    violations: z.array(violation).meta({ description: 'The clusters that break it, also while it is off, as far as the caller may read that.' }),
  })
  .meta({ id: 'Policy' });
type PolicyView = z.infer<typeof policyView>;

const SUMMARIES: Readonly<Record<Policy, string>> = {
  'require-allowlist': 'Every cluster has an allowlist.',
  'require-backups': 'Every cluster has scheduled backups.',
  'require-sync': 'Every cluster with a primary has a synchronous replica.',
  'require-confined-nodes': 'A node reaches only its own cluster’s backups and data, and cannot destroy backups.',
  'approve-settings': 'Settings, allowlists, repositories, backup downloads and invitations need a second person.',
};

@ApiTags('proposals')
@Controller('v1')
export class PoliciesController {
  constructor(
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(ProposalsService) private readonly proposals: ProposalsService,
  ) {}

  @Get('policies')
  @Answers(200, 'Lists the policies of the project, and the clusters that break them.', z.object({ items: z.array(policyView) }).meta({ id: 'PolicyList' }))
  async list(@Context() context: RequestContext): Promise<{ items: PolicyView[] }> {
    const [{ state, now }, found] = await Promise.all([this.proposals.read(context), this.violationsIn(context)]);
    const items = POLICIES.map((name): PolicyView => {
      const rule = state.policies?.[name];
      const ending = isInForce(rule, now) && { endsAt: rule?.endsAt, endedBy: rule?.endedBy?.identity };
      const violations = found.filter(({ policy }) => policy === name).map(({ cluster, detail }) => ({ cluster, detail }));
      return { name, summary: SUMMARIES[name], enabled: ending !== false, ...ending, violations };
    });
    return { items };
  }

  @Put('policies/:policy')
  @Answers(200, 'Turns a policy on or off. Only an owner turns it off, and under four eyes that takes a day or a second owner.', policyView)
  async set(
    @Context() context: RequestContext,
    @Param('policy') name: string,
    @Body({ schema: policyBody }) { enabled, reason: why }: z.infer<typeof policyBody>,
  ): Promise<PolicyView> {
    const policy = POLICIES.find((each) => each === name);
    if (policy === undefined) throw notFound('unknown-policy', `There is no policy ${name}. Known: ${POLICIES.join(', ')}.`);
    // A policy binds admins, so they cannot end it. Four eyes are for owners to extend.
    if (!enabled || policy === 'approve-settings') requirePermission(context.token, 'project.four-eyes');
    await this.proposals.setPolicy(context, policy, enabled, why);
    return (await this.list(context)).items[POLICIES.indexOf(policy)] as PolicyView;
  }

  private async violationsIn({ project, token }: RequestContext): Promise<(z.infer<typeof violation> & { policy: Policy })[]> {
    if (!allows(token, 'cluster.read')) return [];
    const found = [];
    for await (const cluster of clustersIn(this.store)) {
      // An undeletion gets its schedules when it ends, and the copy of a rehearsal is never deployed.
      if (projectOfCluster(cluster) !== project || cluster.status === 'deploying') continue;
      const violations = violationsOfCluster({ cluster, backups: await readBackups(this.store, cluster.id) });
      found.push(...violations.map(({ policy, detail }) => ({ policy, detail, cluster: { id: cluster.id, name: cluster.name } })));
    }
    const visible = found.filter(({ policy }) => policy !== 'require-backups' || allows(token, 'backup.read'));
    return visible.sort((one, other) => one.cluster.name.localeCompare(other.cluster.name));
  }
}
