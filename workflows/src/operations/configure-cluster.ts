import { LOGINS, replicasOf, servingPrimaryOf, traitsOf, whyParameterIsClosed, type ClusterShape, type Configured, type Fault, type ServerParameters } from '@holdfast/domain';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary } from '../lib/operation.js';
import { invalid } from '../lib/plan-operation.js';
import { ONLY_READS, shardsOf } from './common-steps.js';
import { unfinishedRotation } from './rotate-credentials.js';

const INPUT = {
  set: { type: 'pairs', option: '--set <name=value>', description: 'Parameters of the servers, by the engine’s own names.' },
  unset: { type: 'texts', option: '--unset <name>', description: 'Parameters that go back to Holdfast’s values.' },
  resetPassword: { type: 'choice', of: ['application', 'administrator'], description: 'Who gets a new password, which Holdfast then shows. `administrator` needs the permission `credentials.administrator`, too.' },
} as const;

type Input = InputOf<typeof INPUT>;

export const configureCluster = operation({
  name: 'configure-cluster',
  summary: 'Changes parameters of all servers, and restores the rights of Holdfast’s own users. The primary is not restarted.',
  route: 'POST /v1/clusters/{cluster}/configure',
  permission: 'cluster.configure',
  // Otherwise a user who may only configure servers could lock out the owner of the data.
  furtherPermission: ({ resetPassword }) => (resetPassword === 'administrator' ? 'credentials.administrator' : undefined),
  command: 'clusters configure <cluster>',
  examples: ['shop --set work_mem=16MB --set max_connections=300 --wait', 'shop --unset work_mem --plan-only', 'shop --reset-password application', 'shop'],
  confirm: false,
  input: INPUT,
  refuse: ({ cluster, input }) => {
    const [fault] = faultsOf(cluster, input);
    if (fault !== undefined) return invalid(fault);
    return input.resetPassword === undefined ? undefined : unfinishedRotation(cluster, input.resetPassword);
  },
  runbook: (given) => configure(given),
});

/** A cluster's state must not grow without end. */
const PARAMETERS_MAX = 200;
/** Servers accept other spellings of a parameter, but the drivers' rules match only this one. */
const NAME = /^[a-z][a-z0-9_.-]{0,99}$/;

const changeOf = ({ set = {}, unset = [] }: Input): ServerParameters => ({ ...set, ...Object.fromEntries(unset.map((name) => [name, null])) });

const faultsOf = (cluster: ClusterShape, input: Input): Fault[] => {
  const { family, onlyRaised = {} } = traitsOf(cluster.engine);
  const change = changeOf(input);
  const wrong = Object.keys(change).filter((name) => !NAME.test(name));
  const closed = Object.entries(change).flatMap(([name, value]) => (wrong.includes(name) ? [] : (whyParameterIsClosed(family, name, value) ?? [])));
  const twice = (input.unset ?? []).filter((name) => input.set !== undefined && name in input.set);
  const lowered = Object.entries(change).filter(([name, value]) => {
    const first = onlyRaised[name];
    return first !== undefined && Number(value ?? first) < Number(cluster.parameters?.[name] ?? first);
  });
  return [
    ...wrong.map((name) => ({ field: 'set', code: 'invalid-parameter', detail: `No parameter has the name ${JSON.stringify(name)}: names are of lower-case letters, digits, dots, hyphens and underscores.` })),
    ...closed.map((why) => ({ field: 'set', code: 'parameter-refused', detail: why })),
    ...twice.map((name) => ({ field: 'unset', code: 'set-and-unset', detail: `${name} cannot be both set and unset.` })),
    ...lowered.map(([name]) => ({ field: 'set', code: 'only-raised', detail: `${name} can only be raised; it is ${cluster.parameters?.[name] ?? onlyRaised[name]}. A replica with less than its primary does not start.` })),
    ...(Object.keys({ ...cluster.parameters, ...change }).length > PARAMETERS_MAX ? [{ field: 'set', code: 'too-many-parameters', detail: `At most ${PARAMETERS_MAX} parameters can be set.` }] : []),
  ];
};

/**
 * Changes the servers one at a time while writes continue. The first server rejects a forbidden parameter before anything changes. Replicas
 * are restarted if a new value needs it: a replica that allows fewer connections than its primary stops replaying. Nodes that join later get the
 * same values. With no changes, reapplies the recorded settings and creates the administrator if an older cluster has none.
 */
const configure = ({ cluster, input, step, forwardStep }: RunbookGiven<Input>): RunbookSummary => {
  const { nodes } = cluster;
  const change = changeOf(input);
  const names = Object.keys(change);
  const former = Object.fromEntries(names.map((name) => [name, cluster.parameters?.[name] ?? null]));
  const { resetPassword } = input;
  const primaryFirst = [...nodes].sort((one, other) => Number(other.role === 'primary') - Number(one.role === 'primary'));

  step('preflight', {
    title: 'Check that every node serves.',
    nodes,
    deadline: '1m',
    do: ({ engine, group, shards }) => {
      if (cluster.mode === 'sharded') return shards.verifyShards(shardsOf(nodes));
      if (cluster.mode === 'multi-primary') return group.verifyGroup(nodes.map(({ id }) => id));
      return engine.verifyReplication(servingPrimaryOf(cluster).id, replicasOf(cluster).map(({ id }) => id), 'before-a-change');
    },
    noUndo: ONLY_READS,
  });
  const configured = step('configure', {
    title: names.length === 0 ? 'Bring every server to what is recorded of it.' : `Change ${names.join(', ')} on every server.`,
    nodes,
    deadline: '5m',
    do: async ({ engine }) => {
      const found: Configured[] = [];
      for (const { id } of primaryFirst) found.push(await engine.configureNode(id, { parameters: change }));
      return { restartNeeded: [...new Set(found.flatMap(({ restartNeeded }) => restartNeeded))], notice: noticeOf(found, resetPassword) };
    },
    ...(names.length === 0
      ? { noUndo: 'Servers are only what they were to be before.' }
      : {
          undo: {
            title: 'Set the former values again.',
            do: ({ engine, each }) => each(nodes, ({ id }) => engine.restoreParameters(id, former)),
            // The next run corrects any value that was not restored.
            skippable: true,
          },
        }),
  });

  // Point of no return: from here on, nodes that join get the new values.
  forwardStep('publish', {
    title: 'Record the parameters, for nodes that join later.',
    deadline: '1m',
    do: ({ record }) => record({ type: 'ParametersChanged', parameters: change }),
  });
  const replicas = replicasOf(cluster);
  const restarts = traitsOf(cluster.engine).onlyRaised !== undefined && replicas.length > 0;
  if (restarts) {
    const [primary, replicaIds] = [servingPrimaryOf(cluster), replicas.map(({ id }) => id)];
    forwardStep('restart-replicas', {
      title: 'Restart the replicas, one after the other, where a new value needs it.',
      nodes: replicas,
      deadline: '30m',
      do: async ({ engine }) => {
        for (const id of configured.result.restartNeeded.length === 0 ? [] : replicaIds) {
          await engine.stopNode(id);
          await engine.startNode(id);
          await engine.verifyReplication(primary.id, [id]);
        }
        await engine.verifyReplication(primary.id, replicaIds);
      },
    });
  }
  if (resetPassword !== undefined) {
    forwardStep('reset-password', {
      title: `Give ${LOGINS[resetPassword].user} a new password.`,
      nodes,
      deadline: '5m',
      do: async ({ engine }) => {
        for (const { id } of primaryFirst) await engine.configureNode(id, { resetPasswords: [resetPassword] });
        // Publish the password only after every server accepts it.
        await engine.activatePasswords([resetPassword]);
      },
    });
  }
  return {
    nodesTouched: nodes,
    whenLate: 'undo',
    dataAtRisk: 'Nothing: the primary is not restarted.',
    warnings: [
      ...(restarts ? [`Where a parameter needs it, replicas are restarted: their clients must reconnect${cluster.replication === 'sync' && replicas.length === 1 ? ', and commits wait for a moment' : ''}.`] : []),
      ...(resetPassword === undefined ? [] : [`Clients that log in as ${LOGINS[resetPassword].user} are refused until they have the new password, which \`clusters connect\` shows then.`]),
    ],
    undo: names.length === 0 ? 'There is nothing to undo.' : 'Set the former values again.',
  };
};

/** Reports pending restarts and passwords that users have changed. */
const noticeOf = (found: readonly Configured[], resetPassword: Input['resetPassword']): string | undefined => {
  const restart = [...new Set(found.flatMap(({ restartNeeded }) => restartNeeded))];
  const changed = [...new Set(found.flatMap(({ changedPasswords }) => changedPasswords))].filter((login) => login !== resetPassword);
  const sentences = [
    ...(restart.length === 0 ? [] : [`In force once the primary was restarted, as by a switchover: ${restart.join(', ')}.`]),
    ...changed.map((login) => `${LOGINS[login].user} has given itself another password than the one that Holdfast shows (resetPassword makes a new one).`),
  ];
  return sentences.length === 0 ? undefined : sentences.join(' ');
};
