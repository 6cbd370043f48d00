// Holds a request that starts no operation until a second person has approved it, if the project has the policy approve-settings.
import { aboutProposal, accept, approvesSettings, decideProposal, findHeldRequest, planOfHeldRequest } from '@holdfast/domain';
import { digestOf } from '@holdfast/infra/digest';
import { v4 } from 'uuid';
import type { ApiDependencies } from '../api-dependencies.js';
import type { RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';
import { partyOf, readProposals, recordProposals } from './proposal-stream.js';

/** What each kind of request does, for its approver. */
const SUMMARIES = {
  'change-settings': 'Change the settings of the cluster.',
  'set-repository': 'Send the backups of the cluster to this repository.',
  'use-default-repository': 'Send the backups of the cluster to the default repository.',
  'forget-repository': 'Abandon this repository and its backups.',
  'set-backup-schedule': 'Change the backup schedule; an interval of 0 ends it.',
  'set-second-repository': 'Copy the backups of the cluster to this repository.',
  'stop-second-repository': 'Copy the backups of the cluster to its second repository no longer.',
  'set-backup-retention': 'Change how long backups are kept, and delete those in `losing`, or the log after them.',
  'release-backup-hold': 'Release the hold on this backup, which may then be deleted.',
  'set-default-repository': 'Send the backups of the project’s new clusters to this repository.',
  'remove-default-repository': 'Remove the project’s default repository.',
  'download-backup': 'Download this backup.',
  'show-recovery-file': 'Show the key that decrypts every backup of the cluster.',
  'invite-member': 'Invite this person. The sender gets the link, and whoever opens it becomes the member.',
  'change-role': 'Give this member another role.',
} as const;

export interface GuardedRequest {
  readonly kind: keyof typeof SUMMARIES;
  /** Absent if it concerns the whole project. */
  readonly cluster?: { readonly id: string; readonly name: string };
  /** Exactly what is approved. It is stored in an event, so it must hold no secret. */
  readonly input: object;
  /** What the approver needs. */
  readonly permissions: readonly string[];
  readonly reason?: string | undefined;
}

/** The requests that have used an approval. After a version conflict they are decided again, and must not need another. */
const approved = new WeakSet<RequestContext>();

/**
 * Uses up the approval of this request. Without one, proposes the request and throws 403.
 * Call it after every other check and just before the change, so that no refusal wastes an approval.
 */
export const requireSecondPerson = async (
  { store, tokens }: Pick<ApiDependencies, 'store' | 'tokens'>,
  context: RequestContext,
  { kind, cluster, input, permissions, reason }: GuardedRequest,
): Promise<void> => {
  if (approved.has(context)) return;
  const known = await readProposals(store, context);
  if (!approvesSettings(known.state, known.now)) return;
  const { project } = context;
  const [proposer, planHash, summary] = [await partyOf(tokens, context.token), digestOf({ kind, cluster: cluster?.id, input }), SUMMARIES[kind]];
  const subject = { kind, clusterId: cluster?.id, clusterName: cluster?.name ?? project, input: { ...input }, request: { summary, permissions } };
  let proposalId: string | undefined;
  await recordProposals(store, context, reason, ({ state, now }) => {
    const held = findHeldRequest(state, proposer, planHash, now);
    if (held === undefined) {
      proposalId = `pr-${digestOf(v4()).slice(0, 16)}`;
      return decideProposal(state, project, { ...subject, proposalId, plan: planOfHeldRequest(summary), planHash, proposer }, now);
    }
    proposalId = held.decision === undefined ? held.proposalId : undefined;
    return proposalId === undefined ? accept({ type: 'ProposalUsed', data: aboutProposal(project, held) }) : accept();
  });
  if (proposalId !== undefined) {
    const advice = `Ask a second person to run ./holdfast proposals approve ${proposalId}, then repeat the request.`;
    throw new Problem(403, 'awaiting-approval', `Project ${project} has the policy approve-settings, so nothing was changed yet. ${advice}`, { proposalId });
  }
  approved.add(context);
};
