// Server parameters and extensions. A change includes the restart that puts it into effect, since no later comparison could see a pending one.
import { extensionNames, extensionsOf, hasPeers, loweredLimits, parameterNameOf, primaryOf, readParameter } from '@holdfast/domain';
import type { ExistingCluster, ServerParameters } from '@holdfast/domain';
import { readDuration, readSize, switchOf } from '@holdfast/domain/grammar';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { addExtensions } from '../add-extensions.js';
import { configureCluster } from '../configure-cluster.js';
import { successorOf } from '../drain-node.js';
import { outageOfPeer } from '../peers-rules.js';
import { withCluster, wrong, type Aspect, type Finding, type Step } from './findings.js';

/** As many as one request takes. */
const CHANGES_MAX = 100;

export const parameters: Aspect = ({ parameters: wanted }, { cluster }) => {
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
  return first.length === 0 ? [] : [{ step: configuring(cluster, Object.fromEntries(first)) }];
};

/** YAML 1.1 reads `on` and `no` as booleans, and some parameters take only one of the words. */
const spellingsOf = (cluster: ExistingCluster, given: string | number | boolean): string[] => {
  if (typeof given !== 'boolean') return [String(given)];
  const words = given ? ['on', 'yes', 'true'] : ['off', 'no', 'false'];
  return hasPeers(cluster) ? words.toReversed() : words;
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

const configuring = (cluster: ExistingCluster, change: ServerParameters): Step => {
  const set = Object.entries(change).filter(([, value]) => value !== null);
  const unset = Object.keys(change).filter((name) => change[name] === null);
  const settings = set.map(([name, value]) => `${name}=${value}`);
  const restarting = Object.keys(change).filter((name) => traitsOf(cluster.engine).parameters.mayNeedRestart(name));
  const { flag, outage } = restarting.length === 0 ? {} : restartOf(cluster, change);
  const needs = `${restarting.join(', ')} may take effect only after a restart`;
  return {
    key: `parameters:${[...settings, ...unset.map((name) => `-${name}`)].join(',')}`,
    field: 'parameters',
    summary: [set.length > 0 && `Set ${settings.join(', ')}.`, unset.length > 0 && `Reset ${unset.join(', ')}.`].filter(Boolean).join(' '),
    call: {
      operation: configureCluster,
      input: { ...(set.length > 0 && { set: Object.fromEntries(set) }), ...(unset.length > 0 && { unset }), ...(flag && { [flag]: true }) },
    },
    maySwitchOver: flag === 'switchover',
    warnings: restarting.length === 0 ? [] : [`${needs}, which this change includes.`],
    ...(outage !== undefined && { downtime: `${needs}, during which ${outage}.` }),
    after: (state) => withCluster(state, { parameters: { ...state.cluster.parameters, ...change } }),
  };
};

const PRIMARY_RESTARTS = 'the primary disconnects its clients';

const canSwitchOver = (cluster: ExistingCluster): boolean => {
  const primary = primaryOf(cluster);
  return primary !== undefined && successorOf(cluster, primary) !== undefined;
};

const restartOf = (cluster: ExistingCluster, change: ServerParameters): { flag?: 'restart' | 'switchover'; outage?: string } => {
  if (hasPeers(cluster)) {
    const outage = outageOfPeer(cluster);
    return outage === undefined ? {} : { flag: 'restart', outage };
  }
  const isLowered = loweredLimits(specOf(cluster.engine), cluster, change).length > 0;
  return canSwitchOver(cluster) && !isLowered ? { flag: 'switchover' } : { flag: 'restart', outage: PRIMARY_RESTARTS };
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
  const preloaded = extensionsOf(spec).flatMap(({ name, isPreloaded }) => (isPreloaded && added.includes(name) ? [name] : []));
  const restarts = preloaded.length > 0 && !canSwitchOver(cluster);
  const step: Step = {
    key: `extensions:${added.join(',')}`,
    field: 'extensions',
    summary: `Install ${added.join(', ')}.`,
    call: { operation: addExtensions, input: { extensions: added } },
    maySwitchOver: preloaded.length > 0,
    ...(restarts && { downtime: `Loading ${preloaded.join(', ')} needs a restart, during which ${PRIMARY_RESTARTS}.` }),
    after: (state) => withCluster(state, { extensions: extensionNames(spec, [...present, ...added]) }),
  };
  return [{ step }];
};
