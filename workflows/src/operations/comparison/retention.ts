// How long backups are kept. It comes before the repositories, since it may be what allows a folder its schedule.
import { evolveBackups, lostIdsOf, planRetention, policyInWords, type RetentionPolicy } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { refusedAt, type Aspect, type Step } from './findings.js';

const inWords = (policy: RetentionPolicy | undefined): string => (policy === undefined ? 'preset' : policyInWords(policy));

export const retention: Aspect = ({ backupRetention: wanted }, state, { now }) => {
  if (wanted === undefined) return [];
  const plan = planRetention(specOf(state.cluster.engine), { ...state, now }, wanted);
  if ('refusal' in plan) return [refusedAt('backupRetention', plan.refusal)];
  const { policy, events, loss, warnings } = plan;
  if (events.length === 0) return [];
  const losing = lostIdsOf(plan);
  const step: Step = {
    key: 'retention',
    field: 'backupRetention',
    summary: policy === undefined ? 'Keep backups as the support level says.' : `Keep backups for ${policyInWords(policy)}.`,
    changes: [{ name: 'backupRetention', from: inWords(state.backups.policy), to: inWords(policy) }],
    call: { route: 'PUT /v1/clusters/{cluster}/backup-retention', body: { ...(policy ?? { preset: true }), losing } },
    warnings: [...warnings, ...(loss === undefined ? [] : [{ danger: loss }])],
    ...(loss !== undefined && { dataLoss: loss, destroys: `the backups, or the log after them, of ${losing.join(', ')}` }),
    after: (before) => ({ ...before, backups: events.reduce((backups, event) => evolveBackups(backups, event, ''), before.backups) }),
  };
  return [{ step }];
};
