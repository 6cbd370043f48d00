// Whether Holdfast and its clusters would recover by themselves from the loss of any one server.
import { forecastsFor, type Fleet, type PlacedCluster } from '../what-if/fleet-losses.js';
import { endsService } from '../what-if/forecast.js';
import { neededAs, nextLeader, type ControlPlaneMember } from './members.js';

export interface LossRisk {
  /** `outage`: some loss would not be survived. `caveat`: it would, but slowly or on a condition. */
  readonly severity: 'outage' | 'caveat';
  readonly detail: string;
  readonly advice: string;
}

const outage = (detail: string, advice: string): LossRisk => ({ severity: 'outage', detail, advice });
const caveat = (detail: string, advice: string): LossRisk => ({ severity: 'caveat', detail, advice });
const present = (...risks: readonly (LossRisk | false)[]): LossRisk[] => risks.filter((risk) => risk !== false);

export const risksOfMembers = (members: readonly ControlPlaneMember[]): LossRisk[] =>
  members.flatMap((member) => {
    const { address, isLeader, problem } = member;
    const [role, next] = [neededAs(member), nextLeader(members)];
    const cure =
      next !== undefined && neededAs(next) === undefined
        ? `Holdfast moves to ${next.address} when all members are healthy and no operation runs. To move it now, see: ./holdfast control-plane move --help`
        : 'No healthy member is free of such roles. Promote another node, or move an endpoint, so that one is.';
    return present(
      problem !== undefined &&
        outage(`The member on ${address} is not healthy, so no other can be spared.`, 'Bring it back, or see: ./holdfast control-plane replace --help'),
      isLeader && role !== undefined && caveat(`${address} runs both Holdfast and ${role}, so its loss would pause writes until Holdfast has moved.`, cure),
    );
  });

/** Once for each remedy. A cluster on one computer has no other risk that matters. */
export const risksOfCluster = (fleet: Fleet, subject: PlacedCluster): LossRisk[] => {
  const kind = subject.cluster.workerHost === undefined ? 'server' : 'computer';
  const risks = forecastsFor(fleet, subject).flatMap(({ loss, forecast }) => {
    const { writes, detail, advice = '' } = forecast;
    if (loss.kind !== kind) return [];
    return present(endsService(forecast) ? outage(`Without the ${kind} ${loss.name}: ${detail}`, advice) : writes === 'depends' && caveat(detail, advice));
  });
  return risks.filter(({ advice }, at) => risks.findIndex((other) => other.advice === advice) === at);
};
