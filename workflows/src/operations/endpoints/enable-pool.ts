import { byTopology, capabilitiesOf, POOL_MODES, POOL_PORT, POOL_SIZES, previewWarnings, primaryOf, servingPrimaryOf, type ClusterShape } from '@holdfast/domain';
import { findEngine, specOf } from '@holdfast/engines/specs';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { refusalOfEngine } from '../shared/peers-rules.js';

const TRANSACTION_WARNING =
  'Pooled clients share sessions: SET, LISTEN, temporary tables and session locks do not last beyond a transaction. ' +
  'Before PgBouncer 1.21, neither do named prepared statements.';
const SESSION_WARNING =
  'In session mode a switchover disconnects pooled clients, as at the read-write address. ' +
  `At most ${POOL_SIZES.session} clients of a user and database are served at once; others wait until one disconnects.`;

/** See `withAddressForPool`. */
const addressWarnings = ({ name, endpointOnNodes: { addressOn } = {} }: ClusterShape): string[] => {
  const command = `./holdfast clusters move-endpoint ${name} --address-on`;
  if (addressOn === undefined) return [];
  if (addressOn === 'primary') return [`The address follows the primary, so a switchover disconnects pooled clients. To avoid that: ${command} replica`];
  return [
    'The address stops following the primary, so that pooled clients survive a switchover. Nothing moves now. ' +
      `Losing a replica can then pause writes, or stop them while Holdfast is down. To avoid that instead: ${command} primary`,
  ];
};

/** Adds the pooled address while the cluster serves. On a cluster that has one, it restores what is missing, changes the mode, and updates PgBouncer. */
export const enablePool = operation({
  name: 'enable-pool',
  summary: 'Opens a pooled read-write address (PgBouncer), or updates it. In transaction mode its clients stay connected during a switchover.',
  route: 'POST /v1/clusters/{cluster}/enable-pool',
  permission: 'pool.enable',
  command: 'clusters enable-pool <cluster>',
  examples: ['shop --wait', 'shop --mode session', 'shop --plan-only'],
  confirm: false,
  input: {
    mode: {
      type: 'choice',
      of: POOL_MODES,
      description: 'How long a client keeps a connection to the primary. Default: `transaction` for a new pool; an existing pool keeps its mode.',
    },
  },
  refuse: ({ cluster }) => {
    const engine = findEngine(cluster.engine);
    if (engine !== undefined && primaryOf(cluster) !== undefined && capabilitiesOf(engine, cluster.version).pool === 'works') return undefined;
    const notNeeded = refusalOfEngine(cluster, 'no-pool', 'has no pool: its clients connect to the nodes, and keep their own connections.');
    const notBuilt = conflict('no-pool', `Holdfast has no pool for ${cluster.engine}. Let clients reconnect: new connections wait during a switchover.`);
    return byTopology(cluster, { 'primary-replica': notBuilt, group: notBuilt, slots: notBuilt, peers: notNeeded });
  },
  changes: ({ cluster, input }) => [{ name: 'pool', from: poolOf(cluster), to: input.mode ?? cluster.pool?.mode ?? 'transaction' }],
  runbook: ({ cluster, input, step, forwardStep }) => {
    const before = cluster.pool?.mode ?? 'transaction';
    const { mode = before } = input;
    const changesMode = cluster.pool !== undefined && mode !== before;
    const primary = servingPrimaryOf(cluster);
    const where = cluster.endpointOnNodes === undefined ? 'the endpoint’s machine' : 'every node, since each may hold the endpoint';
    step('install-pool', {
      title: `Install PgBouncer on ${where}.`,
      deadline: '15m',
      do: ({ endpoint }) => endpoint.installPool(),
      noUndo: 'PgBouncer is not running yet.',
    });
    const opened = step('open-pool', {
      title: `Open port ${POOL_PORT}, and check that the pool can look up users on ${primary.name}.`,
      deadline: '2m',
      do: ({ endpoint }) => (input.mode === undefined ? endpoint.openPool() : endpoint.openPool(input.mode)),
      ...(cluster.pool === undefined
        ? { undo: { title: 'Close the pooled address.', do: ({ endpoint }) => endpoint.closePool(), skippable: true } }
        : changesMode
          ? { undo: { title: `Return to ${before} mode.`, do: ({ endpoint }) => endpoint.openPool(before), skippable: true } }
          : { noUndo: 'The pooled address was already open.' }),
    });

    // Point of no return: clients are told the address.
    forwardStep('publish', {
      title: 'Record the pooled address.',
      deadline: '1m',
      do: ({ record }) => {
        const { notice: _, ...pool } = opened.result;
        return record({ type: 'PoolOpened', ...pool });
      },
    });
    if (cluster.restricted === true) {
      forwardStep('restrict-access', { title: 'Add its port to the firewall; the pool itself already refuses other addresses.', deadline: '5m', do: ({ machines }) => machines.enforceAllowlist(), skippable: true });
    }
    return {
      nodesTouched: [primary],
      whenLate: 'undo',
      dataAtRisk: 'Nothing: no server is restarted.',
      warnings: [
        ...previewWarnings(specOf(cluster.engine), cluster.version, ['pool']),
        mode === 'session' ? SESSION_WARNING : TRANSACTION_WARNING,
        ...(mode === 'session' ? [] : addressWarnings(cluster)),
        ...(changesMode ? [`The pool is restarted in ${mode} mode: its clients are disconnected once.`] : []),
      ],
      undo: changesMode ? `Enable the pool in ${before} mode.` : 'Disable the pool.',
    };
  },
});

export const poolOf = ({ pool }: ClusterShape): 'transaction' | 'session' | 'off' => (pool ? (pool.mode ?? 'transaction') : 'off');
