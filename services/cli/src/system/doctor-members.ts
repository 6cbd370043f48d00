import type { Schemas } from '@holdfast/client';
import { DEFAULT_PROJECT } from '@holdfast/domain';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { CliFailure } from '../problem.js';
import { bad, good, note, type Finding } from './finding.js';

const WHAT = 'loss of a server';
/** The API reads every cluster. */
const ANSWER_MS = 60_000;

/** The members of the control plane, and whether the loss of any one server would be survived. */
export const checkMembers = async (context: CliContext): Promise<Finding[]> => {
  try {
    return findingsOf(await new HoldfastApi(context, ANSWER_MS).GET('/v1/control-plane'));
  } catch (failure) {
    if (!(failure instanceof CliFailure)) throw failure;
    return [note(WHAT, `not checked: ${failure.message}`, failure.next ?? 'Use an installation token.')];
  }
};

/** On a member: what all members say without the API. Returns undefined elsewhere. */
export const checkMembersDirectly = async (env: NodeJS.ProcessEnv): Promise<{ hasApi: boolean; findings: Finding[] } | undefined> => {
  const { memberStatuses, readMember, viewOfMember } = await import('@holdfast/infra/member');
  const configuration = readMember(env);
  if (configuration === undefined) return undefined;
  const statuses = await memberStatuses(configuration);
  const inactive = bad('api', 'no member is active: clusters cannot fail over', 'Two members must be running and reach each other.');
  return { hasApi: statuses.some(({ isActive }) => isActive), findings: [inactive, ...statuses.map(viewOfMember).map(findingOfMember)] };
};

/** Only a member's fault is bad: a cluster may be small on purpose, and one that is degraded has a finding of its own. */
const findingsOf = ({ members, risks, survivesAnyLoss }: Schemas['ControlPlane']): Finding[] => {
  if (survivesAnyLoss === undefined) return [note(WHAT, 'not checked: Holdfast is not spread over three servers', 'See: ./holdfast control-plane --help')];
  const exposed = [...new Set(risks.filter(({ severity }) => severity === 'outage').map(({ subject }) => subject))];
  return [
    survivesAnyLoss
      ? good(WHAT, 'Holdfast and all clusters would survive the loss of any one')
      : note(WHAT, `may not be survived by: ${exposed.join(', ')}`, 'See the findings on redundancy.'),
    ...risks.map(({ subject, project = DEFAULT_PROJECT, detail, advice }) =>
      note(`redundancy of ${subject}`, detail, project === DEFAULT_PROJECT ? advice : advice.replace('./holdfast ', `./holdfast --project ${project} `)),
    ),
    ...members.map(findingOfMember),
  ];
};

const findingOfMember = ({ name, address, url, isLeader, problem }: Schemas['ControlPlane']['members'][number]): Finding =>
  problem === undefined
    ? good(name, `${isLeader ? 'is active' : 'stands by'} at ${url}`)
    : bad(name, problem, `On ${address}, see: journalctl -u 'holdfastcp-*'`);
