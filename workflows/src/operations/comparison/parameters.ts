// Server parameters and extensions. A change includes the restart that puts it into effect, and is a difference until that has succeeded.
import { byTopology, extensionNames, findExtensions, loweredLimits, parameterNameOf, primaryOf, readParameter } from '@holdfast/domain';
import type { ExistingCluster, OperationRecord, ServerParameters } from '@holdfast/domain';
import { readDuration, readSize, switchOf } from '@holdfast/domain/grammar';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { addExtensions } from '../configuration/add-extensions.js';
import { configureCluster } from '../configuration/configure-cluster.js';
import { successorOf } from '../nodes/drain-node.js';
import { turnsOf } from '../shared/rolling/rolling-order.js';
import { withCluster, wrong, type Aspect, type Finding, type Step, type Surroundings } from './findings.js';
import { asDanger } from '../../lib/plan-review.js';

/** As many as one request takes. */
const CHANGES_MAX = 100;

export const parameters: Aspect = ({ parameters: wanted }, { cluster }, { pendingRestart }) => {
  if (wanted === undefined) return [];
  const spec = specOf(cluster.engine);
  const [refusals, listed, changed]: [Finding[], Set<string>, [string, string | null][]] = [[], new Set(), []];
  for (const [typed, given] of Object.entries(wanted)) {
    const [name, field] = [parameterNameOf(spec, typed), `parameters.${typed}`];
    if (listed.has(name)) refusals.push(wrong(field, 'duplicate', `${name} is set twice, in different spellings. Remove one.`));
    listed.add(name);
    const has = Object.hasOwn(cluster.parameters ?? {}, name) ? cluster.parameters?.[name] : undefined;
    // A value that an earlier release accepted stays valid.
    if (has === String(given)) continue;
    const readings = spellingsOf(cluster, given).map((text) => readParameter(spec, cluster, name, text));
    const reading = readings.find((each) => 'value' in each) ?? (readings[0] as { refusal: string });
    if ('refusal' in reading) refusals.push(wrong(field, 'parameter-refused', reading.refusal));
    else if (typeof has !== 'string' || !isSameValue(has, reading.value)) changed.push([name, reading.value]);
  }
  if (refusals.length > 0) return refusals;
  for (const [name, value] of Object.entries({ ...cluster.parameters })) if (value !== null && !listed.has(name)) changed.push([name, null]);
  const first = changed.sort(([one], [other]) => (one < other ? -1 : 1)).slice(0, CHANGES_MAX);
  const unapplied = unappliedOf(cluster, pendingRestart);
  if (first.length > 0) return [{ step: configuring(cluster, Object.fromEntries(first), unapplied) }];
  return unapplied.length > 0 ? [{ step: restartAgain(cluster, unapplied) }] : pendingNotes(cluster, pendingRestart);
};

/** YAML 1.1 reads `on` and `no` as booleans, and some parameters take only one of the words. */
const spellingsOf = (cluster: ExistingCluster, given: string | number | boolean): string[] => {
  if (typeof given !== 'boolean') return [String(given)];
  const words = given ? ['on', 'yes', 'true'] : ['off', 'no', 'false'];
  return specOf(cluster.engine).traits.prefersTrueToOn ? words.toReversed() : words;
};

/** Only units that mean the same in every engine: `1m` may be a minute, a million or a mebibyte. */
const QUANTITIES: readonly (readonly [RegExp, (text: string) => number | undefined])[] = [
  [/^[\d.]+ ?[kmgt]i?b$/i, (text) => readSize(text).value],
  [/^[\d.]+ ?(?:ms|s|min|h|d)$/, (text) => readDuration(text).value],
  // A leading zero may mean an octal number.
  [/^-?(?:0|[1-9]\d{0,8})(?:\.\d{1,6})?$/, Number],
];

export const isSameValue = (one: string, other: string): boolean =>
  one === other ||
  (switchOf(one) !== undefined && switchOf(one) === switchOf(other)) ||
  QUANTITIES.some(([form, read]) => form.test(one) && form.test(other) && read(one) !== undefined && read(one) === read(other));

const configuring = (cluster: ExistingCluster, change: ServerParameters, unapplied: readonly string[]): Step => {
  const set = Object.entries(change).filter(([, value]) => value !== null);
  const unset = Object.keys(change).filter((name) => change[name] === null);
  const settings = set.map(([name, value]) => `${name}=${value}`);
  const restarting = [...new Set([...needingRestart(cluster, change), ...unapplied])];
  const { flag, outage } = restarting.length === 0 ? {} : restartOf(cluster, change, unapplied.length > 0);
  const needs = `${restarting.join(', ')} may take effect only after a restart`;
  const losses = lossesOf(cluster, change);
  return {
    key: `parameters:${[...settings, ...unset.map((name) => `-${name}`)].join(',')}`,
    field: 'parameters',
    summary: [set.length > 0 && `Set ${settings.join(', ')}.`, unset.length > 0 && `Reset ${unset.join(', ')}.`].filter(Boolean).join(' '),
    call: {
      operation: configureCluster,
      input: { ...(set.length > 0 && { set: Object.fromEntries(set) }), ...(unset.length > 0 && { unset }), ...(flag && { [flag]: true }) },
    },
    maySwitchOver: flag === 'switchover',
    warnings: [...losses.map(asDanger), ...(restarting.length === 0 ? [] : [`${needs}, which this change includes.`])],
    ...(outage !== undefined && { downtime: `${needs}. ${outage}` }),
    ...(losses.length > 0 && { dataLoss: losses.join(' ') }),
    after: (state) =>
      withCluster(state, {
        parameters: { ...state.cluster.parameters, ...change },
        ...(flag && { operations: { ...state.cluster.operations, [PROJECTED_RESTART.id]: PROJECTED_RESTART } }),
      }),
  };
};

/** Also on a new cluster: the comparisons after its deployment cannot tell that it is still empty, and would refuse the rest of the run. */
const lossesOf = ({ engine, parameters: present }: ExistingCluster, change: ServerParameters): string[] =>
  Object.entries(change).flatMap(([name, value]) => {
    const lost = traitsOf(engine).parameters.whatMayBeDeleted?.(name, { ...present, ...change });
    return lost === undefined ? [] : [`${value === null ? 'Resetting' : 'Changing'} ${name} can delete ${lost}.`];
  });

const needingRestart = ({ engine }: ExistingCluster, values: ServerParameters = {}): string[] =>
  Object.keys(values).filter((name) => traitsOf(engine).parameters.mayNeedRestart(name));

/** Stands in a projected state for a change that has restarted every server that needed it. */
const PROJECTED_RESTART: OperationRecord = { id: 'projected', kind: configureCluster.name, requestHash: '', planHash: '', outcome: 'succeeded' };

/**
 * The parameters that a failed change may have recorded without putting them into effect. Readings only narrow them down: they lag, and
 * alone would ask for the restart again just after it has succeeded.
 */
const unappliedOf = (cluster: ExistingCluster, pendingRestart: Surroundings['pendingRestart']): readonly string[] => {
  const { outcome = 'succeeded' } = Object.values(cluster.operations).findLast(({ kind }) => kind === configureCluster.name) ?? {};
  if (cluster.status !== 'running' || outcome === 'succeeded' || outcome === 'running') return [];
  return pendingRestart ?? needingRestart(cluster, cluster.parameters);
};

const restartAgain = (cluster: ExistingCluster, unapplied: readonly string[]): Step => {
  const why = `The last change of parameters did not succeed, so ${unapplied.join(', ')} may not be in effect.`;
  return {
    ...configuring(cluster, {}, unapplied),
    key: 'parameters:restart',
    summary: 'Restart the servers that do not run with the recorded parameters.',
    warnings: [why],
    explain: ({ detail }) => ({ note: `${why} The servers cannot be restarted now. ${detail}` }),
  };
};

const pendingNotes = ({ name, status, busyWith, operations }: ExistingCluster, pending: readonly string[] = []): Finding[] => {
  if (pending.length === 0 || status !== 'running' || busyWith !== undefined || PROJECTED_RESTART.id in operations) return [];
  return [{ note: `Not in effect until servers restart: ${pending.join(', ')}. Run ./holdfast clusters configure ${name} --restart` }];
};

const canSwitchOver = (cluster: ExistingCluster): boolean => {
  const primary = primaryOf(cluster);
  return primary !== undefined && successorOf(cluster, primary) !== undefined;
};

/** What clients lose while the servers restart in turn. The primary's turn is the last, and its outage the worst. */
const outageOf = (cluster: ExistingCluster, switchesOver: boolean): string | undefined => {
  const turns = turnsOf({ cluster }, { stops: 'server', primary: switchesOver ? 'switch-over' : 'in-place' });
  const down = turns.findLast(({ outage }) => outage !== undefined);
  return down && `While ${down.node.name} restarts, ${down.outage}.`;
};

const restartOf = (cluster: ExistingCluster, change: ServerParameters, isOverdue: boolean): { flag?: 'restart' | 'switchover'; outage?: string } => {
  const switchesOver = canSwitchOver(cluster) && loweredLimits(specOf(cluster.engine), cluster, change).length === 0;
  const outage = outageOf(cluster, switchesOver);
  // Peers that can serve meanwhile are restarted without a flag, but only for the parameters of the same request.
  const needsFlag = byTopology(cluster, { 'primary-replica': true, group: true, slots: true, peers: false });
  if (!needsFlag && outage === undefined && !isOverdue) return {};
  return { flag: switchesOver ? 'switchover' : 'restart', ...(outage !== undefined && { outage }) };
};

export const extensions: Aspect = ({ extensions: typed }, { cluster }) => {
  if (typed === undefined) return [];
  const spec = specOf(cluster.engine);
  const [wanted, present] = [extensionNames(spec, typed), cluster.extensions ?? []];
  const added = wanted.filter((name) => !present.includes(name));
  if (added.length === 0) {
    const more = present.filter((name) => !wanted.includes(name));
    return more.length === 0 ? [] : [{ note: `Cluster ${cluster.name} also has ${more.join(', ')}. Extensions are never removed.` }];
  }
  const preloaded = findExtensions(spec, added).flatMap(({ name, isPreloaded }) => (isPreloaded && added.includes(name) ? [name] : []));
  const outage = preloaded.length === 0 ? undefined : outageOf(cluster, canSwitchOver(cluster));
  const step: Step = {
    key: `extensions:${added.join(',')}`,
    field: 'extensions',
    summary: `Install ${added.join(', ')}.`,
    call: { operation: addExtensions, input: { extensions: added } },
    maySwitchOver: preloaded.length > 0,
    ...(outage !== undefined && { downtime: `Loading ${preloaded.join(', ')} needs a restart. ${outage}` }),
    after: (state) => withCluster(state, { extensions: extensionNames(spec, [...present, ...added]) }),
  };
  return [{ step }];
};
