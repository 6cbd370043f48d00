import {
  byTopology, LOGINS, loweredLimits, PARAMETER_NAME, parameterNameOf, readParameter, replicasOf, servingPrimaryOf, topologyOf, whyParametersConflict,
  dataAtRiskOfParameters, whyParametersDoNotFit, writerOf, type ClusterNode, type ClusterShape, type Configured, type Fault, type Refusal,
  type ServerParameters,
  type Warning,
} from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary, type StepResult, type StepTools } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { ON_PEERS, publishAndRestartPeers } from './configure-cluster.peers.js';
import { restartInPlace, restartWithSwitchover, type Restarting } from './configure-cluster.restarts.js';
import { restoreEverywhere } from './configure-cluster.undo.js';
import { successorOf } from '../nodes/drain-node.js';
import { PROMOTION_INPUT } from '../nodes/promote-node.js';
import { restartsOf, type Restarts } from '../shared/rolling/restart-steps.js';
import { checkNodes, checkRolling, refuseRolling } from '../shared/rolling/rolling-change.js';
import { RESTART_MS } from '../shared/rolling/rolling-summary.js';
import { unfinishedRotation } from '../security/rotate-credentials.js';
import { parameterChanges } from './configure-cluster.values.js';

const INPUT = {
  set: { type: 'pairs', option: '--set <name=value>', description: 'Server parameters to set, using the engine’s own names.' },
  unset: { type: 'texts', option: '--unset <name>', description: 'Parameters to reset to Holdfast’s defaults.' },
  restart: { type: 'flag', description: 'Also restart a PostgreSQL primary, or peers, if a parameter is pending a restart. Clients are disconnected.' },
  switchover: { type: 'flag', description: 'PostgreSQL: switch over to a restarted replica if a parameter is pending a restart on the primary.' },
  ...PROMOTION_INPUT,
  resetPassword: { type: 'choice', of: ['application', 'administrator'], description: 'The login whose password to reset. Holdfast then shows the new one. `administrator` also needs the permission `credentials.administrator`.' },
} as const;

type Input = InputOf<typeof INPUT>;

export const configureCluster = operation({
  name: 'configure-cluster',
  summary: 'Changes parameters on all servers, and restores the privileges of Holdfast’s own users.',
  route: 'POST /v1/clusters/{cluster}/configure',
  permission: 'cluster.configure',
  // Otherwise a user who may only configure servers could lock out the owner of the data.
  furtherPermission: ({ resetPassword }) => (resetPassword === 'administrator' ? 'credentials.administrator' : undefined),
  command: 'clusters configure <cluster>',
  examples: [
    'shop --set work_mem=16MB --set max_connections=300 --wait',
    'shop --unset work_mem --plan-only',
    'shop --set shared_buffers=2GB --switchover',
    'shop --restart',
    'shop --reset-password application',
    'shop',
  ],
  confirm: false,
  sets: 'parameters',
  input: INPUT,
  refuse: ({ cluster, input }) => {
    const [fault] = faultsOf(cluster, input);
    if (fault !== undefined) return invalid(fault);
    const refused = input.switchover === true ? refuseSwitchover(cluster, input) : undefined;
    return refused ?? (input.resetPassword === undefined ? undefined : unfinishedRotation(cluster, input.resetPassword));
  },
  changes: ({ cluster, input }) => parameterChanges(cluster, changeOf(cluster, input)),
  runbook: (given) => configure(given),
});

/** A cluster's state must not grow without end. */
const PARAMETERS_MAX = 200;
const NO_RESTART = 'No parameter of this engine needs a restart: leave out';
const NAME_RULE = 'names consist of letters, digits, dots, hyphens and underscores.';

const hasRestarts = ({ engine, mode }: ClusterShape): boolean =>
  traitsOf(engine).sharedLimits !== undefined && topologyOf({ engine, mode }).hasOnePrimary;

/** What differs between the topologies. */
interface RestartRules extends Partial<Pick<typeof ON_PEERS, 'revive' | 'restartsAll'>>, Pick<typeof ON_PEERS, 'whyNoRestart' | 'nothingAtRisk'> {
  readonly pending: (given: RunbookGiven<Input>, names: readonly string[], found: readonly Configured[], mayRestartPrimary: boolean) => string[];
}

const BY_PRIMARY: RestartRules = {
  whyNoRestart: (cluster, flag) => (hasRestarts(cluster) ? undefined : `${NO_RESTART} --${flag}.`),
  nothingAtRisk: 'Nothing: the primary is not restarted.',
  pending: ({ cluster, input }, _, [primary], mayRestartPrimary) => {
    const left = input.switchover === true ? primary?.stillHigher : primary?.restartNeeded;
    const pending = left === undefined || (mayRestartPrimary && needsRestart(input, primary)) ? [] : left;
    const flag = replicasOf(cluster).length > 0 && primary?.stillHigher === undefined ? '--switchover (or --restart)' : '--restart';
    const advice = `Run ./holdfast clusters configure ${cluster.name} ${flag}`;
    return pending.length === 0 ? [] : [`Not yet in effect on the primary: ${pending.join(', ')}. ${advice}.`];
  },
};

const rulesOf = (cluster: ClusterShape): RestartRules =>
  byTopology(cluster, { 'primary-replica': BY_PRIMARY, group: BY_PRIMARY, slots: BY_PRIMARY, peers: ON_PEERS });

/** The change in the spelling that is recorded, and that the servers accept. */
const changeOf = (cluster: ClusterShape, { set = {}, unset = [] }: Input): ServerParameters => {
  const values = Object.entries(set).map(([given, text]) => {
    const name = parameterNameOf(specOf(cluster.engine), given);
    const read = readParameter(specOf(cluster.engine), cluster, name, text);
    return [name, 'value' in read ? read.value : text] as const;
  });
  return { ...Object.fromEntries(values), ...Object.fromEntries(unset.map((given) => [parameterNameOf(specOf(cluster.engine), given), null])) };
};

const faultsOf = (cluster: ClusterShape, input: Input): Fault[] => {
  const change = changeOf(cluster, input);
  const recorded = (name: string): string => parameterNameOf(specOf(cluster.engine), name);
  const [set, unset] = [Object.keys(input.set ?? {}).map(recorded), (input.unset ?? []).map(recorded)];
  const wrong = Object.keys(change).filter((name) => !PARAMETER_NAME.test(name));
  const refused = Object.entries(change).map(([name, value]) => {
    if (value === null) return traitsOf(cluster.engine).parameters.whyClosed(name, value);
    const read = readParameter(specOf(cluster.engine), cluster, name, value);
    return 'refusal' in read ? read.refusal : undefined;
  });
  const flags = (['restart', 'switchover'] as const).filter((flag) => input[flag] === true);
  const count = Object.keys({ ...cluster.parameters, ...change }).length;
  const fault = (code: string, detail: string | undefined, field = 'set'): Fault[] => (detail === undefined ? [] : [{ field, code, detail }]);
  return [
    ...flags.flatMap((flag) => fault('no-restart', rulesOf(cluster).whyNoRestart(cluster, flag), flag)),
    ...fault('restart-and-switchover', flags.length > 1 ? 'Give either --restart or --switchover.' : undefined, 'switchover'),
    ...wrong.flatMap((name) => fault('invalid-parameter', `No parameter has the name ${JSON.stringify(name)}: ${NAME_RULE}`)),
    ...[...refused, whyParametersConflict(specOf(cluster.engine), cluster, change)].flatMap((why) => fault('parameter-refused', why)),
    ...fault('parameter-refused', whyParametersDoNotFit(specOf(cluster.engine), cluster, change)),
    ...set.filter((name, at) => set.indexOf(name) !== at).flatMap((name) => fault('invalid-parameter', `${name} is set twice, in different spellings.`)),
    ...unset.filter((name) => set.includes(name)).flatMap((name) => fault('set-and-unset', `${name} cannot be both set and unset.`, 'unset')),
    ...fault('too-many-parameters', count > PARAMETERS_MAX ? `At most ${PARAMETERS_MAX} parameters can be set.` : undefined),
  ];
};

const refuseSwitchover = (cluster: ClusterShape, input: Input): Refusal | undefined => {
  const instead = 'Use --restart instead of --switchover.';
  const lowered = loweredLimits(specOf(cluster.engine), cluster, changeOf(cluster, input)).join(' or ');
  if (lowered !== '') return conflict('limit-lowered', `A switchover cannot lower ${lowered}, since no replica may be below its primary. ${instead}`);
  if (writerOf(cluster) !== undefined) return conflict('migration-running', `A switchover would break the migration into ${cluster.name}. ${instead}`);
  if (successorOf(cluster, servingPrimaryOf(cluster)) === undefined) return conflict('no-other-node', `No replica can take over. ${instead}`);
  // As without the flag, the plan only warns if commits wait for a replica.
  return refuseRolling({ cluster, input: { allowDowntime: true } }, { stops: 'server' });
};

/**
 * Changes the servers one at a time while writes continue. The first server rejects a forbidden parameter before anything changes. Replicas
 * are restarted if a new value needs it. The primary is restarted only on request, or for a lower limit such as max_connections: no replica
 * may go below its primary, so a switchover cannot lower one. Nodes that join later get the same values. With no changes, reapplies the
 * recorded settings, and adds what a cluster of an earlier release lacks.
 */
const configure = (given: RunbookGiven<Input>): RunbookSummary => {
  const { cluster, input, step, forwardStep } = given;
  const { nodes } = cluster;
  const change = changeOf(cluster, input);
  const names = Object.keys(change);
  const former = Object.fromEntries(names.map((name) => [name, cluster.parameters?.[name] ?? null]));
  const { resetPassword } = input;
  const primaryFirst = [...nodes].sort((one, other) => Number(other.role === 'primary') - Number(one.role === 'primary'));
  const mayRestartPrimary = hasRestarts(cluster) && (input.restart === true || loweredLimits(specOf(cluster.engine), cluster, change).length > 0);

  rulesOf(cluster).revive?.(given, change);
  // A switchover has a preflight of its own.
  checkNodes(given, input.switchover === true ? 'check-nodes' : 'preflight');
  const configured = step('configure', {
    title: names.length === 0 ? 'Reapply the recorded settings on every server.' : `Change ${names.join(', ')} on every server.`,
    nodes,
    deadline: '5m',
    do: async ({ engine }) => {
      const found: Configured[] = [];
      for (const { id } of primaryFirst) found.push(await engine.configureNode(id, { parameters: change }));
      const restartNeeded = [...new Set(found.flatMap((node) => node.restartNeeded))];
      return { restartNeeded, restarts: restartsOf(primaryFirst, found), notice: noticeOf(given, found, mayRestartPrimary) };
    },
    ...(names.length === 0
      ? { noUndo: 'It only reapplies the recorded settings.' }
      : {
          undo: {
            title: `Restore the previous values${input.switchover === true ? ', unless the new ones are recorded' : ''}.`,
            do: async (tools) => (published?.hasEnded === true ? KEPT : restoreEverywhere(tools, cluster, former)),
            // A repair or the next run corrects any value that was not restored.
            skippable: true,
          },
        }),
  });

  const restarting = restartingOf(given, names, mayRestartPrimary, configured);
  // Only now is it known whether the primary needs a restart, and the values can still be taken back.
  if (input.switchover === true) checkRolling(given, { stops: 'server' }, async (_, primary) => restarting.concerns(primary));
  const rollsPeers = rulesOf(cluster).restartsAll?.(given, names) === true;
  const published: StepResult<void> | undefined = rollsPeers ? undefined : publish(given, change, former);
  const isPending = ({ id }: ClusterNode): boolean => configured.result.restarts[id]?.restartNeeded.length !== 0;
  const rolled = rollsPeers ? publishAndRestartPeers(given, { change, former }, isPending) : undefined;
  const switched = input.switchover === true ? restartWithSwitchover(given, restarting) : rolled;
  if (switched === undefined && hasRestarts(cluster)) restartInPlace(given, restarting);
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
    ...(mayRestartPrimary && { writePauseMs: RESTART_MS.server }),
    ...(switched && { writePauseMs: switched.writePauseMs }),
    dataAtRisk:
      dataAtRiskOfParameters(specOf(cluster.engine), cluster, change) ??
      switched?.dataAtRisk ??
      (mayRestartPrimary ? 'Nothing: servers are shut down cleanly.' : rulesOf(cluster).nothingAtRisk),
    warnings: [
      ...(switched?.warnings ?? replicaWarnings(cluster, restarting)),
      ...(mayRestartPrimary ? [primaryWarning(given, change)] : []),
      ...(resetPassword === undefined ? [] : [passwordWarning(LOGINS[resetPassword].user)]),
    ],
    undo: names.length === 0 ? 'There is nothing to undo.' : 'Restore the previous values.',
  };
};

/** `restarts` is absent in the journal of an operation that an earlier release began. */
type Found = StepResult<{ readonly restartNeeded: readonly string[]; readonly restarts?: Restarts }>;

const KEPT = { notice: 'The new values stay, since servers may have restarted with them.' };

/** From here on the new values stay, and nodes that join get them. It is the point of no return, unless a switchover follows. */
const publish = ({ input, step, forwardStep }: RunbookGiven<Input>, change: ServerParameters, former: ServerParameters): StepResult<void> => {
  const recording = ({ record }: StepTools, parameters = change): Promise<void> => record({ type: 'ParametersChanged', parameters });
  const listed = { title: 'Record the parameters, for nodes that join later.', deadline: '1m', do: (tools: StepTools) => recording(tools) } as const;
  if (input.switchover !== true) return forwardStep('publish', listed);
  const published: StepResult<void> = step('publish', {
    ...listed,
    undo: { title: 'If interrupted, record the previous values.', do: async (tools) => (published.hasEnded ? undefined : recording(tools, former)) },
  });
  return published;
};

/** A restart that an earlier change left pending waits for a request that has no changes, or that involves the primary. */
const restartingOf = ({ cluster, input }: RunbookGiven<Input>, names: readonly string[], mayRestartPrimary: boolean, configured: Found): Restarting => {
  const isForAll = names.length === 0 || mayRestartPrimary || input.switchover === true;
  const mayRestart = hasRestarts(cluster) && (isForAll || names.some((name) => traitsOf(cluster.engine).parameters.mayNeedRestart(name)));
  return {
    nodes: cluster.nodes.filter(({ role }) => (role === 'primary' ? mayRestartPrimary : mayRestart)),
    concerns: ({ id, role }) => {
      const found = configured.result.restarts?.[id];
      return role === 'primary' ? needsRestart(input, found) : (found ?? configured.result).restartNeeded.some((name) => isForAll || names.includes(name));
    },
    isAnyPending: () => configured.result.restartNeeded.length > 0,
  };
};

/** Of the primary. */
const needsRestart = (input: Input, { restartNeeded, stillHigher }: Restarts[string] = { restartNeeded: [] }): boolean =>
  input.switchover === true
    ? restartNeeded.some((name) => stillHigher?.includes(name) !== true)
    : stillHigher !== undefined || (input.restart === true && restartNeeded.length > 0);

const passwordWarning = (user: string): Warning => ({
  danger: `Clients that log in as ${user} are refused until they have the new password, which \`clusters connect\` shows.`,
});

const replicaWarnings = ({ replication }: ClusterShape, { nodes }: Restarting): string[] => {
  const count = nodes.filter(({ role }) => role === 'replica').length;
  const commits = replication === 'sync' && count === 1 ? ', and commits pause briefly' : '';
  return count === 0 ? [] : [`If a parameter needs it, replicas are restarted: their clients must reconnect${commits}.`];
};

const primaryWarning = ({ cluster, input }: RunbookGiven<Input>, change: ServerParameters): string => {
  const lowered = loweredLimits(specOf(cluster.engine), cluster, change).join(' or ');
  const when = input.restart === true ? 'a parameter is pending a restart' : `it runs with a higher ${lowered}, which a switchover cannot lower`;
  return `The primary is restarted if ${when}. Its clients must reconnect.`;
};

/** Reports the restart that stays pending, and passwords that users have changed. @param found the primary's first */
const noticeOf = (given: RunbookGiven<Input>, found: readonly Configured[], mayRestartPrimary: boolean): string | undefined => {
  const { cluster, input } = given;
  const changed = [...new Set(found.flatMap(({ changedPasswords }) => changedPasswords))].filter((login) => login !== input.resetPassword);
  const sentences = [
    ...rulesOf(cluster).pending(given, Object.keys(changeOf(cluster, input)), found, mayRestartPrimary),
    ...changed.map((login) => `${LOGINS[login].user} has changed its password, so the one that Holdfast shows is outdated (resetPassword sets a new one).`),
    ...new Set(found.flatMap(({ notice }) => notice ?? [])),
  ];
  return sentences.length === 0 ? undefined : sentences.join(' ');
};
