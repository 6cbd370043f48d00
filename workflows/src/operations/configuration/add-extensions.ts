import { asideServedUntil, consentFaults, consentWarnings, extensionFaults, extensionNames, findExtensions } from '@holdfast/domain';
import { previewWarnings, replicasOf, servingPrimaryOf, topologyOf } from '@holdfast/domain';
import type { ClusterNode, ClusterShape, ExtensionSpec, Fault } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type StepTools } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { PROMOTION_INPUT, refuseInspected } from '../nodes/promote-node.js';
import { SUPERUSER_CONSENT, SUPERUSER_FIELD } from '../shared/fields/superuser-consent.js';
import { oneAtATime, restartReplicas } from '../shared/rolling/restart-steps.js';
import { checkNodes, checkRolling, rollNodes, type RollingChange } from '../shared/rolling/rolling-change.js';
import { turnsOf } from '../shared/rolling/rolling-order.js';
import { commitsWait } from '../shared/rolling/rolling-topologies.js';

const INPUT = {
  extensions: { type: 'texts', required: true, option: '<extension...>', description: 'See `./holdfast clusters extensions list`.', example: 'postgis' },
  allowSuperuser: SUPERUSER_FIELD,
  restart: { type: 'flag', description: 'If an extension must be preloaded, restart the primary instead of switching over to a replica.' },
  ...PROMOTION_INPUT,
} as const;

type Input = InputOf<typeof INPUT>;
type Given = RunbookGiven<Input>;

/**
 * No node changes before every node has the packages. Preloaded extensions are recorded early, since each restart reads the record; that can be
 * undone, as nobody can create them before the primary has loaded them. The others can be created at once, so they come after the point of no return.
 */
export const addExtensions = operation({
  name: 'add-extensions',
  summary: 'Installs extensions on every node, with a rolling restart if one must be preloaded.',
  route: 'POST /v1/clusters/{cluster}/extensions',
  permission: 'extension.add',
  ...SUPERUSER_CONSENT,
  command: 'clusters extensions add <cluster>',
  examples: ['shop pgvector postgis --wait', 'shop pg_cron --plan-only', 'shop auto_explain --restart', 'shop pg_repack --allow-superuser'],
  confirm: false,
  duringMigration: 'never',
  input: INPUT,
  refuse: ({ cluster, input }) => {
    if (input.extensions.length === 0) return invalid({ field: 'extensions', code: 'no-extension-named', detail: 'Name at least one extension.' });
    const [fault, ...others] = faultsOf(cluster, input);
    if (fault !== undefined) return invalid(fault, ...others);
    if (!topologyOf(cluster).hasOnePrimary) return conflict('no-extensions', `Holdfast cannot add extensions in mode ${cluster.mode}.`);
    if (asideServedUntil(cluster) !== undefined && withAdded(cluster, input.extensions).length > withAdded(cluster, []).length) {
      const why = `The standby nodes of a restore in place would lack the extension if ${cluster.name} is reverted to them.`;
      return conflict('restore-not-accepted', `${why} First run ./holdfast backups accept ${cluster.name}, which destroys them.`);
    }
    return refuseInspected(turnsOf({ cluster }, changeOf(cluster, input)).at(-1)?.successor);
  },
  runbook: (given) => {
    const { cluster, input } = given;
    const asked = askedFor(cluster, input);
    const preloaded = newlyPreloaded(cluster, input);
    const change = changeOf(cluster, input);
    checkNodes(given);
    checkRolling(given, change);
    install(given, asked);
    if (preloaded.length > 0) preload(given, preloaded);
    const rolled = rollNodes(given, change);
    const successor = turnsOf(given, change).at(-1)?.successor;
    if (successor !== undefined) reopen(given, 'Route reads to the former primary.');
    offer(given, successor ?? servingPrimaryOf(cluster), asked);
    const restartsReplicas = preloaded.length > 0 && replicasOf(cluster).length > 0;
    const commits = commitsWait(cluster) ? ', and commits pause briefly' : '';
    return {
      ...rolled,
      ...(preloaded.length === 0 && { dataAtRisk: 'Nothing: no server is restarted.' }),
      nodesTouched: cluster.nodes,
      whenLate: 'undo',
      warnings: [
        ...consentWarnings(specOf(cluster.engine), input, cluster.extensions).map((danger) => ({ danger })),
        ...(restartsReplicas ? [`Replicas are restarted: their clients must reconnect${commits}.`] : []),
        ...rolled.warnings,
        ...previewWarnings(specOf(cluster.engine), cluster.version, ['extensions']),
      ],
      undo: 'Extensions stay installed. Drop an extension in the databases that use it, or reset its parameters.',
    };
  },
});

/** Consent is asked for last: it would not help a request that is wrong. */
const faultsOf = (cluster: ClusterShape, input: Input): Fault[] => {
  const faults = extensionFaults(specOf(cluster.engine), withAdded(cluster, input.extensions));
  return faults.length > 0 ? faults : consentFaults(specOf(cluster.engine), input, cluster.extensions);
};

const askedFor = ({ engine }: ClusterShape, { extensions }: Input): ExtensionSpec[] => findExtensions(specOf(engine), extensions);

const newlyPreloaded = (cluster: ClusterShape, input: Input): string[] =>
  askedFor(cluster, input).flatMap(({ name, isPreloaded }) => (isPreloaded && cluster.extensions?.includes(name) !== true ? [name] : []));

const withAdded = ({ engine, extensions = [] }: ClusterShape, names: readonly string[]): string[] => extensionNames(specOf(engine), [...extensions, ...names]);

const changeOf = (cluster: ClusterShape, input: Input): RollingChange => ({
  verb: 'extend',
  stops: 'server',
  manner: 'all-or-nothing',
  nodes: newlyPreloaded(cluster, input).length === 0 ? [] : cluster.nodes,
  primary: input.restart === true ? 'in-place' : 'switch-over',
  publish: {
    title: 'Record the extensions, for nodes that join later and for restores.',
    deadline: '1m',
    do: ({ record }) => record({ type: 'ExtensionsChanged', extensions: withAdded(cluster, input.extensions) }),
  },
});

const install = ({ cluster: { nodes }, step }: Given, asked: readonly ExtensionSpec[]): void => {
  const names = asked.map(({ name }) => name);
  step('download-extensions', {
    title: `Check that every node can install ${names.join(', ')}, and download the packages.`,
    nodes,
    deadline: '30m',
    do: ({ engine, each }) => each(nodes, ({ id }) => engine.downloadExtensions(id, names)),
    noUndo: 'Nothing is installed yet.',
  });
  step('install-extensions', {
    title: 'Install the packages on every node.',
    nodes,
    deadline: '30m',
    do: async ({ engine, each }) => (await each(nodes, ({ id }) => engine.installExtensions(id, names)))[0],
    noUndo: 'No server uses the files yet.',
  });
};

const preload = ({ cluster, step }: Given, names: readonly string[]): void => {
  const [primary, replicas] = [servingPrimaryOf(cluster), replicasOf(cluster)];
  const changeTo = async (tools: StepTools, extensions: readonly string[]): Promise<void> => {
    await tools.record({ type: 'ExtensionsChanged', extensions });
    await tools.each(cluster.nodes, ({ id }) => tools.engine.applyExtensions(id));
  };
  const restore = async (tools: StepTools): Promise<void> => {
    await changeTo(tools, withAdded(cluster, []));
    await restartReplicas(tools, primary, replicas);
  };
  step('preload-extensions', {
    title: `Preload ${names.join(', ')} on every server${replicas.length === 0 ? '' : ', and restart the replicas one at a time'}.`,
    nodes: cluster.nodes,
    deadline: '30m',
    do: async (tools) => {
      // Without what they require, which users could create at once.
      await changeTo(tools, [...withAdded(cluster, []), ...names].sort());
      await oneAtATime(tools, replicas, (replica) => restartReplicas(tools, primary, [replica]));
    },
    // A node that is skipped drops the library at the next repair.
    undo: { title: 'Restore the previous list of preloaded libraries.', do: restore, skippable: true },
  });
};

const reopen = ({ forwardStep }: RunbookGiven, title: string): void => {
  forwardStep('open-endpoint', { title, deadline: '2m', do: ({ endpoint }) => endpoint.routeEndpoint(), skippable: 'by-watcher' });
};

/** The primary comes last, so that every replica can read what users then create. */
const offer = ({ cluster, forwardStep }: Given, primary: ClusterNode, asked: readonly ExtensionSpec[]): void => {
  const others = cluster.nodes.filter(({ id }) => id !== primary.id);
  forwardStep('offer-extensions', {
    title: 'Make the extensions available to database owners.',
    nodes: cluster.nodes,
    deadline: '10m',
    do: async ({ engine, each }) => {
      const found = [...(await each(others, ({ id }) => engine.applyExtensions(id))), await engine.applyExtensions(primary.id)];
      const distinct = asked.filter(({ usage }, at) => asked.findIndex((other) => other.usage === usage) === at);
      const usages = distinct.map(({ name, usage }) => `To use ${name}: ${usage.replace('CLUSTER', cluster.name)}`);
      return { notice: [...found.flatMap(({ notice }) => notice ?? []), ...usages].join('. ') };
    },
    skippable: 'by-watcher',
  });
};
