// Reads and appends to the stream that holds a project's proposals and rules.
import {
  isAgentToken,
  PROPOSALS_FOLD,
  proposalsStream,
  VersionConflict,
  type Decision,
  type EventStore,
  type Party,
  type ProposalEvent,
  type Proposals,
} from '@holdfast/domain';
import type { ApiTokens, AuthenticatedToken } from '@holdfast/infra/access';
import { factOf, type InProject, type RequestContext } from '../http/requests.js';
import { refused } from '../problems/problem.js';

/** A project's proposals at a time of the event store's clock, which all APIs share. */
export interface ProposalsNow {
  readonly state: Proposals;
  readonly now: Date;
  readonly version: number | 'no-stream';
}

/** In each round one of the concurrent requests succeeds. */
const ATTEMPTS_MAX = 30;

export const readProposals = async (store: Pick<EventStore, 'readState' | 'now'>, { project }: InProject): Promise<ProposalsNow> => {
  const [known, now] = await Promise.all([store.readState(proposalsStream(project), PROPOSALS_FOLD), store.now()]);
  return { state: known?.state ?? PROPOSALS_FOLD.initial, version: known?.last.version ?? 'no-stream', now };
};

/** Appends a decision at the version that it was made on, and decides again after a conflict. Throws the refusal. */
export const recordProposals = async (
  store: Pick<EventStore, 'readState' | 'now' | 'append'>,
  context: RequestContext,
  reason: string | undefined,
  decide: (current: ProposalsNow) => Decision<ProposalEvent>,
): Promise<void> => {
  for (let attempt = 1; ; attempt += 1) {
    const current = await readProposals(store, context);
    const decision = decide(current);
    if (!decision.accepted) throw refused(decision.refusal);
    if (decision.events.length === 0) return;
    try {
      await store.append(
        proposalsStream(context.project),
        current.version,
        decision.events.map((event) => factOf(event, context, reason)),
      );
      return;
    } catch (error) {
      if (!(error instanceof VersionConflict) || attempt === ATTEMPTS_MAX) throw error;
    }
  }
};

export const partyOf = async (tokens: Pick<ApiTokens, 'findByActor'>, caller: AuthenticatedToken): Promise<Party> => {
  const holder = holderOfAgent(caller);
  if (holder !== undefined) return { identity: caller.actor, lineage: [caller.actor, holder], isAgent: true, holder };
  const lineage = [identityOf(caller)];
  let token = caller.member?.kind === 'person' ? undefined : await tokens.findByActor(caller.actor);
  // Parts of the system create the first tokens of an installation, which are not related by that.
  while (token?.createdBy !== undefined && token.member?.kind !== 'person' && !token.createdBy.startsWith('system:')) {
    const creator = token.createdBy;
    token = await tokens.findByActor(creator);
    lineage.push(token === undefined ? creator : identityOf(token));
  }
  return { identity: identityOf(caller), lineage, ...(isAgentToken(caller) && { isAgent: true }) };
};

export const identityOf = ({ member, actor }: AuthenticatedToken): string => member?.actor ?? actor;

/** A person's other tokens are that person. Their agent is a party of its own, so that they can approve what it proposes. */
export const holderOfAgent = (caller: AuthenticatedToken): string | undefined =>
  isAgentToken(caller) && caller.member?.kind === 'person' ? caller.member.actor : undefined;
