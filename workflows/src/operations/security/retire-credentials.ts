import { loginOf } from '@holdfast/domain';
import { operation, type InputOf } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { endingInspections, LOGIN_INPUT, noticeOf, nounOf, permissionForLogin } from './rotate-credentials.js';

/** Starts automatically when a rotation's grace period ends: see `Remedies` in the worker. */
export const retireCredentials = operation<typeof LOGIN_INPUT, InputOf<typeof LOGIN_INPUT>>({
  name: 'retire-credentials',
  summary: 'Ends the grace period of a rotation: servers refuse the old password. Existing connections stay open.',
  route: 'POST /v1/clusters/{cluster}/retire-credentials',
  permission: 'credentials.retire',
  furtherPermission: permissionForLogin,
  command: 'credentials retire <cluster>',
  examples: ['shop --wait', 'shop --login administrator'],
  confirm: false,
  input: LOGIN_INPUT,
  refuse: ({ cluster, input: { login = 'application' } }) =>
    loginOf(cluster, login).formerValidUntil === undefined
      ? conflict('nothing-to-retire', `The ${nounOf(login)} of ${cluster.name} has no old password that is still valid.`)
      : undefined,
  runbook: ({ cluster, input: { login = 'application' }, step, forwardStep }) => {
    const { nodes } = cluster;
    const { former } = loginOf(cluster, login);
    step('remove-password', {
      title: `Revoke the old password of the ${nounOf(login)} on every server.`,
      nodes,
      deadline: '2m',
      do: ({ engine }) => engine.removeFormerPassword(login),
      noUndo: 'A revoked password cannot be restored.',
    });
    forwardStep('publish', {
      title: 'Record that the old password is retired, and destroy it.',
      deadline: '1m',
      do: async ({ engine, record }) => {
        await record({ type: 'CredentialsRetired', login });
        if (former !== undefined) await engine.destroyPasswords([former.reference]);
        return noticeOf(endingInspections(cluster));
      },
    });
    return {
      nodesTouched: nodes,
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is restarted, and existing connections stay open.',
      warnings: [{ danger: 'Clients that connect with the old password are refused.' }, ...endingInspections(cluster)],
      undo: 'It cannot be undone: give clients the new password.',
    };
  },
});
