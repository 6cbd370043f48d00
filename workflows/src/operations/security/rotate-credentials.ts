import { alternateUser, SHOWN_LOGINS, LOGINS, loginOf, type ClusterShape, type ShownLogin, type Refusal } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { conflict, invalid, msOf } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { unlessCapturing } from '../databases/disable-cdc.js';

export const GRACE_MS = msOf('24h');
export const GRACE_MS_MAX = 30 * GRACE_MS;

export const LOGIN_INPUT = {
  login: {
    type: 'choice',
    of: SHOWN_LOGINS,
    description: 'Which login. Default: `application`. `administrator` and `cdc` also need the permission `credentials.administrator`.',
  },
} as const;

/** Without this, a user who runs an application could lock out the owner of the data. */
export const permissionForLogin = ({ login = 'application' }: InputOf<typeof LOGIN_INPUT>): string | undefined =>
  login === 'application' ? undefined : 'credentials.administrator';

/** What sentences call the login, after "the". */
export const nounOf = (login: ShownLogin): string => (login === 'cdc' ? 'capture login' : login);

const INPUT = {
  ...LOGIN_INPUT,
  graceMs: { type: 'duration', description: 'How long the old password stays valid. Default: 24 hours; at most 30 days. After a leak, use 0, which also ends the login’s sessions.', example: 3_600_000 },
} as const;

export const rotateCredentials = operation<typeof INPUT, InputOf<typeof INPUT>>({
  name: 'rotate-credentials',
  summary: 'Gives clients a new password. The old one stays valid for a grace period.',
  route: 'POST /v1/clusters/{cluster}/rotate-credentials',
  permission: 'credentials.rotate',
  furtherPermission: permissionForLogin,
  command: 'credentials rotate <cluster>',
  examples: ['shop --wait', 'shop --login administrator --grace 1h', 'shop --grace 0 --wait'],
  confirm: false,
  input: INPUT,
  refuse: ({ cluster, input: { login = 'application', graceMs = GRACE_MS } }) => {
    if (graceMs > GRACE_MS_MAX) return invalid({ field: 'graceMs', code: 'grace-too-long', detail: 'The grace period is at most 30 days.' });
    return (login === 'cdc' ? unlessCapturing(cluster) : undefined) ?? (graceMs === 0 ? undefined : unfinishedRotation(cluster, login));
  },
  runbook: (given) => {
    const { login = 'application', graceMs = GRACE_MS } = given.input;
    return graceMs === 0 ? revoke(given, login) : overlap(given, login, graceMs);
  },
});

/** A login has at most two passwords, and the previous one must stay valid for its grace period. */
export const unfinishedRotation = (cluster: ClusterShape, login: ShownLogin): Refusal | undefined => {
  const { formerValidUntil } = loginOf(cluster, login);
  if (formerValidUntil === undefined) return undefined;
  return conflict(
    'rotation-unfinished',
    `The old password of the ${nounOf(login)} is not retired yet; that is due at ${formerValidUntil}. ` +
      `To retire it now, run ./holdfast credentials retire ${cluster.name} --login ${login}. After a leak, rotate with --grace 0.`,
  );
};

/** For plans and notices: one sentence for each inspection that runs. */
export const endingInspections = ({ nodes }: ClusterShape): string[] =>
  nodes.filter(({ inspectionPort }) => inspectionPort !== undefined).map(({ name }) => `The inspection of ${name} ends with the old password, and its copy is removed. While the data is preserved, it can be inspected again.`);

export const noticeOf = (sentences: readonly string[]): { notice?: string } => (sentences.length === 0 ? {} : { notice: sentences.join(' ') });

/** Publishes the new password only after every server accepts it. `retire-credentials` later ends the grace period. */
const overlap = ({ cluster, step, forwardStep }: RunbookGiven, login: ShownLogin, graceMs: number): RunbookSummary => {
  const { nodes } = cluster;
  const [account, present] = [LOGINS[login].user, loginOf(cluster, login).user];
  const user = !traitsOf(cluster.engine).hasDualPasswords && present === account ? alternateUser(account) : account;
  const rotation = { login, user, graceMs };
  const renamed = user === present ? [] : [`The user name changes with the password, from ${present} to ${user}: clients must update both.`];

  step('preflight', {
    title: `Check that every server has the current password of ${present}.`,
    nodes,
    deadline: '1m',
    do: ({ engine }) => engine.preflightRotation(rotation),
    noUndo: ONLY_READS,
  });
  step('add-password', {
    title: `Add a new password for ${user} on every server, alongside the current login.`,
    nodes,
    deadline: '2m',
    do: ({ engine }) => engine.addPassword(rotation),
    undo: { title: 'Remove the new password, which was never shown.', do: ({ engine }) => engine.withdrawPassword(login), skippable: true },
  });
  // Point of no return: clients may have taken the new password.
  forwardStep('publish', {
    title: 'Show the new password from now on, and begin the grace period.',
    deadline: '1m',
    do: async ({ engine }) => {
      const { formerValidUntil } = await engine.publishPassword(rotation);
      return { notice: [`The old password is valid until ${formerValidUntil}.`, ...renamed, ...endingInspections(cluster)].join(' ') };
    },
  });
  return {
    nodesTouched: nodes,
    whenLate: 'undo',
    dataAtRisk: 'Nothing: no server is restarted, and existing connections stay open.',
    warnings: [`After ${inWords(graceMs)}, clients that connect with the old password are refused. \`credentials show\` gives the new one.`, ...renamed, ...endingInspections(cluster)],
    undo: 'It cannot be undone: give clients the new password.',
  };
};

const inWords = (ms: number): string => {
  const unit = (['h', 'm'] as const).find((each) => ms % msOf(`1${each}`) === 0) ?? 's';
  return `${ms / msOf(`1${unit}`)}${unit}`;
};

/** Revokes leaked passwords. The fact is recorded first, so that after any failure the watcher retries until every server refuses them. */
const revoke = ({ cluster, step, forwardStep }: RunbookGiven, login: ShownLogin): RunbookSummary => {
  const { nodes } = cluster;
  const { user, reference, former } = loginOf(cluster, login);
  const rotation = { login, user, graceMs: 0 };
  const pooled = cluster.pool === undefined ? [] : ['The pool is restarted: pooled clients of every login must connect again.'];

  step('preflight', {
    title: 'Check that the password can be changed on a reachable server.',
    nodes,
    deadline: '1m',
    do: ({ engine }) => engine.preflightRotation(rotation),
    noUndo: ONLY_READS,
  });
  forwardStep('publish', { title: 'Show a new password from now on.', deadline: '1m', do: ({ engine }) => engine.publishPassword(rotation) });
  forwardStep('revoke-passwords', {
    title: `Make every reachable server accept only the new password, and end the sessions of the ${nounOf(login)}.`,
    nodes,
    deadline: '5m',
    do: async ({ engine, record }) => {
      const revoked = await engine.revokePasswords(login);
      if (revoked.notice === undefined) await record({ type: 'CredentialsRetired', login });
      await engine.destroyPasswords(former === undefined ? [reference] : [reference, former.reference]);
      return noticeOf([...(revoked.notice === undefined ? pooled : [revoked.notice]), ...endingInspections(cluster)]);
    },
  });
  return {
    nodesTouched: nodes,
    whenLate: 'undo',
    dataAtRisk: `Open transactions of the ${nounOf(login)} are rolled back.`,
    warnings: [
      { danger: `Clients of the ${nounOf(login)} are disconnected, and refused until they have the new password, which \`credentials show\` gives.` },
      ...pooled,
      ...endingInspections(cluster),
    ],
    undo: 'It cannot be undone: give clients the new password.',
  };
};
