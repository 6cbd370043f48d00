import { describe, expect, it } from '@jest/globals';
import type { DomainEvent } from '../kernel/fact.js';
import type { OperationPlan } from '../operation/operation.state.js';
import { findHeldRequest, needsSecondPerson, planOfHeldRequest } from './held-requests.js';
import {
  aboutProposal, decideFourEyes, decideProposal, FOUR_EYES_NOTICE_MS, hasFourEyes, OPEN_PER_PROPOSER_MAX, OPEN_PROPOSALS_MAX, PROPOSAL_VALID_MS, PROPOSALS_FOLD, proposalsStream, stateOfProposal,
  decidePolicy, policiesInForce,
  AGENT_PERMISSIONS, isAgentToken, PROPOSE_ONLY, whyClosed, whySameParty, type Party, type Proposals,
} from './proposals.js';

const NOW = new Date('2030-01-01T00:00:00Z');
const later = (ms: number): Date => new Date(NOW.getTime() + ms);
const party = (identity: string, ...creators: string[]): Party => ({ identity, lineage: [identity, ...creators] });
const [ana, bob, agent] = [party('ana'), party('bob'), party('agent', 'ana')];

const after = (state: Proposals, ...events: readonly DomainEvent[]): Proposals =>
  events.reduce((before, event) => PROPOSALS_FOLD.evolve(before, { ...event, id: '', schemaVersion: 1, stream: proposalsStream('p'), version: 0, position: '', at: NOW.toISOString(), meta: { actor: 'bob', correlationId: '' } }), state);
const propose = (state: Proposals, proposalId: string, proposer = agent, now = NOW) =>
  decideProposal(state, 'p', { proposalId, kind: 'k', clusterName: 'shop', input: {}, plan: {} as OperationPlan, planHash: 'h', proposer }, now);
const applied = (state: Proposals, decision: ReturnType<typeof propose>): Proposals => (decision.accepted ? after(state, ...decision.events) : state);
const proposed = (count: number, proposer: (n: number) => Party, from = PROPOSALS_FOLD.initial): Proposals =>
  Array.from({ length: count }).reduce((state: Proposals, _, n) => applied(state, propose(state, `${proposer(n).identity}-${n}`, proposer(n))), from);

describe('a proposal', () => {
  const state = proposed(2, () => agent);
  const proposal = state.proposals[0]!;
  const about = aboutProposal('p', proposal);

  it('is open for a day', () => {
    expect(whyClosed(proposal, later(PROPOSAL_VALID_MS - 1))).toBeUndefined();
    expect(whyClosed(proposal, later(PROPOSAL_VALID_MS))).toMatchObject({ code: 'proposal-expired' });
  });

  it.each([['ProposalApproved', 'approved'], ['ProposalRejected', 'rejected'], ['ProposalWithdrawn', 'withdrawn']])('is closed by %s, and leaves the others open', (type, verdict) => {
    const { proposals } = after(state, { type, data: about });
    expect(proposals.map((each) => stateOfProposal(each, NOW))).toEqual([verdict, 'open']);
    expect(whyClosed(proposals[0]!, NOW)).toMatchObject({ code: 'proposal-decided', detail: expect.stringContaining(`${verdict} by bob`) });
  });

  it('is open again when its approval is void, and ignores facts of newer versions', () => {
    expect(after(state, { type: 'ProposalApproved', data: about }, { type: 'ApprovalVoided', data: about }, { type: 'Newer', data: about })).toEqual(state);
  });

  it('is refused when its proposer or the project has too many that are open', () => {
    const ofOne = proposed(OPEN_PER_PROPOSER_MAX, () => agent);
    expect([propose(ofOne, 'x'), propose(ofOne, 'x', bob), propose(ofOne, 'x', agent, later(PROPOSAL_VALID_MS))].map(({ accepted }) => accepted)).toEqual([false, true, true]);
    expect(propose(proposed(OPEN_PROPOSALS_MAX, (n) => party(`p${n}`)), 'x')).toMatchObject({ refusal: { code: 'too-many-proposals' } });
  });

  it('counts all agents of a person together, and apart from that person', () => {
    const agentOf = (holder: string, n: number): Party => ({ ...party(`${holder}-agent-${n}`, holder), isAgent: true, holder });
    const ofAgents = proposed(OPEN_PER_PROPOSER_MAX, (n) => agentOf('ana', n));
    expect([agentOf('ana', 99), ana, agentOf('bob', 0)].map((proposer) => propose(ofAgents, 'x', proposer).accepted)).toEqual([false, true, true]);
  });

  it('stays in the state while it is open, however many others are closed', () => {
    let busy = state;
    for (let n = 0; n < 150; n += 1) busy = after(applied(busy, propose(busy, `x${n}`)), { type: 'ProposalRejected', data: { proposalId: `x${n}` } });
    expect([busy.proposals.length, busy.proposals.slice(-2)]).toEqual([103, state.proposals]);
  });

  it.each([
    ['its proposer', ana, ana, false, false],
    ['a token of its proposer', ana, agent, false, false],
    ['the creator of the proposing token', agent, ana, false, true],
    ['that creator, with four eyes', agent, ana, true, false],
    ['somebody else, with four eyes', agent, bob, true, true],
  ])('and an approval by %s', (_, proposer, approver, needsFourEyes, isAllowed) => {
    expect(whySameParty(proposer, approver, needsFourEyes) === undefined).toBe(isAllowed);
  });
});

describe('four eyes', () => {
  const turn = (state: Proposals, enabled: boolean, by: Party): Proposals => applied(state, decideFourEyes(state, 'p', { enabled, by }, NOW));
  const on = turn(PROPOSALS_FOLD.initial, true, ana);
  const ending = turn(on, false, ana);

  it('are off at first, and on at once', () => {
    expect([PROPOSALS_FOLD.initial, turn(PROPOSALS_FOLD.initial, false, ana), on, turn(on, true, bob)].map((state) => hasFourEyes(state, NOW))).toEqual([false, false, true, true]);
  });

  it('end a day after one person turns them off, unless they are turned on again', () => {
    expect([hasFourEyes(ending, later(FOUR_EYES_NOTICE_MS - 1)), hasFourEyes(ending, later(FOUR_EYES_NOTICE_MS))]).toEqual([true, false]);
    expect(turn(ending, true, bob)).toEqual(on);
  });

  it('end at once when a second person agrees, but not a token of the first', () => {
    expect([bob, ana, agent].map((second) => hasFourEyes(turn(ending, false, second), NOW))).toEqual([false, true, true]);
  });
});

it('a token is an agent’s only if it can propose and cannot act', () => {
  const lists = [AGENT_PERMISSIONS, PROPOSE_ONLY, [...PROPOSE_ONLY, 'token.write'], ['cluster.read'], undefined];
  expect(lists.map((permissions) => isAgentToken({ permissions }))).toEqual([true, true, false, false, false]);
});

describe('a policy', () => {
  const turn = (state: Proposals, enabled: boolean, by: Party): Proposals => applied(state, decidePolicy(state, 'p', 'require-sync', { enabled, by }, NOW));
  const on = turn(PROPOSALS_FOLD.initial, true, ana);

  it('is off until it is turned on, and without four eyes ends at once', () => {
    const states = [PROPOSALS_FOLD.initial, turn(PROPOSALS_FOLD.initial, false, ana), on, turn(on, false, ana), turn(turn(on, false, ana), true, ana)];
    expect(states.map((state) => policiesInForce(state, NOW))).toEqual([[], [], ['require-sync'], [], ['require-sync']]);
  });

  it('ends under four eyes after a day, or with a second person', () => {
    const ending = turn(after(on, { type: 'FourEyesTurnedOn', data: {} }), false, ana);
    expect([-1, 0].map((ms) => policiesInForce(ending, later(FOUR_EYES_NOTICE_MS + ms)).length)).toEqual([1, 0]);
    expect([bob, ana, agent].map((second) => policiesInForce(turn(ending, false, second), NOW).length)).toEqual([0, 1, 1]);
  });
});

describe('the policy approve-settings', () => {
  const turn = (state: Proposals, enabled: boolean) => decidePolicy(state, 'p', 'approve-settings', { enabled, by: ana }, NOW);
  const fourEyes = after(PROPOSALS_FOLD.initial, { type: 'FourEyesTurnedOn', data: {} });
  const on = applied(fourEyes, turn(fourEyes, true));

  it('needs four eyes to begin, and a notice to end even when they have ended', () => {
    expect(turn(PROPOSALS_FOLD.initial, true)).toMatchObject({ refusal: { code: 'four-eyes-off' } });
    expect(turn({ ...on, fourEyes: undefined }, false)).toMatchObject({ events: [{ data: { endsAt: later(FOUR_EYES_NOTICE_MS).toISOString() } }] });
  });

  it('adds the operations that change a setting to those that need a second person', () => {
    const guarded = (state: Proposals): string[] =>
      ['dangerous', 'setting', 'safe'].filter((kind) => needsSecondPerson(state, kind === 'setting' ? 'allowlist' : undefined, kind === 'dangerous', NOW));
    expect([PROPOSALS_FOLD.initial, fourEyes, on].map(guarded)).toEqual([[], ['dangerous'], ['dangerous', 'setting']]);
  });

  it('holds a request for its sender until it is used, rejected or expired', () => {
    const open = proposed(1, () => ana, proposed(1, () => bob));
    const [approved, rejected] = ['ProposalApproved', 'ProposalRejected'].map((type) => after(open, { type, data: { proposalId: 'ana-0' } }));
    const used = after(approved!, { type: 'ProposalUsed', data: { proposalId: 'ana-0' } });
    expect([open, approved!, rejected!, used].map((state) => findHeldRequest(state, ana, 'h', NOW)?.proposalId)).toEqual(['ana-0', 'ana-0', undefined, undefined]);
    expect([findHeldRequest(approved!, ana, 'other', NOW), findHeldRequest(approved!, ana, 'h', later(PROPOSAL_VALID_MS))]).toEqual([undefined, undefined]);
    expect(planOfHeldRequest('Invite.')).toMatchObject({ steps: [], warnings: ['Invite.'] });
  });
});
