import { allEncrypt, byTopology, capabilitiesOf, primaryOf, replicasOf, topologyOf, type ClusterNode, type ClusterShape } from '@holdfast/domain';
import { findEngine, traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type StepTools } from '../../lib/operation.js';
import { conflict, namesOf } from '../../lib/plan-operation.js';
import { certifiedFacts, poolFacts, type Certified } from '../shared/endpoint-steps.js';
import { rollNodes, type RollingChange } from '../shared/rolling/rolling-change.js';
import { oneAtATime } from '../shared/rolling/restart-steps.js';
import { RESTART_MS } from '../shared/rolling/rolling-summary.js';
import { certifyStandby } from '../shared/copies/standby-certificates.js';

const INPUT = {
  refuseClear: { type: 'flag', description: 'Require TLS for all connections except local ones. This is the default for new clusters.' },
} as const;

const INTERRUPTED = {
  writePauseMs: RESTART_MS.server,
  dataAtRisk: 'Nothing: the server is shut down cleanly.',
  warnings: ['The server loads a certificate only when it starts. While it restarts, clients can neither read nor write.'],
};

/** Starts automatically when certificates have passed two thirds of their lifetime: see `Remedies` in the worker. */
export const renewCertificates = operation<typeof INPUT, InputOf<typeof INPUT>>({
  name: 'renew-certificates',
  summary: 'Renews every server’s certificate, without a restart if the engine can reload it. Enables TLS on servers that had no certificate.',
  route: 'POST /v1/clusters/{cluster}/renew-certificates',
  permission: 'cluster.certify',
  command: 'clusters renew-certificates <cluster>',
  examples: ['shop', 'shop --refuse-clear --wait'],
  confirm: false,
  duringMigration: 'always',
  input: INPUT,
  // Certificates also expire while a cluster is stopped, and it cannot start with expired ones.
  evenWhenStopped: true,
  refuse: ({ cluster, input }) => {
    if (cluster.status === 'stopped' && (input.refuseClear === true || !allEncrypt(cluster))) {
      return conflict('cluster-stopped', `Cluster ${cluster.name} is stopped, so only its existing certificates can be renewed. To start it, run ./holdfast clusters start ${cluster.name}.`);
    }
    const engine = findEngine(cluster.engine);
    if (engine === undefined || capabilitiesOf(engine, cluster.version).encryption[cluster.mode] !== 'works') return conflict('no-encryption', `Holdfast cannot encrypt ${cluster.engine} in mode ${cluster.mode}.`);
    if (cluster.nodes.some(({ certificate }) => certificate !== undefined)) return undefined;
    const { mixesEncryption, firstCertificateRestarts } = traitsOf(cluster.engine);
    if (topologyOf(cluster).startsTogether && firstCertificateRestarts === true) {
      return conflict('no-encryption', `Group ${cluster.name} was deployed without TLS, and Holdfast cannot switch a running group of ${engine.title} to it. Deploy a new cluster, and move the data there.`);
    }
    if (mixesEncryption) return undefined;
    return conflict('no-encryption', `Servers of ${engine.title} cannot accept both TLS and plaintext connections, and the clients of ${cluster.name} use plaintext. Deploy a new cluster, and move the data there.`);
  },
  runbook: (given) => {
    const { cluster, input, plan, step, forwardStep } = given;
    const { nodes } = cluster;
    const primary = primaryOf(cluster);
    const replicas = replicasOf(cluster);
    const runs = cluster.status !== 'stopped';
    const restarts = runs && traitsOf(cluster.engine).firstCertificateRestarts === true && nodes.some(({ certificate }) => certificate === undefined);
    const restarted = replicas.filter(({ certificate }) => restarts && certificate === undefined);
    const reloaded = nodes.filter((node) => !restarted.includes(node));
    // Earlier releases restarted the replicas within the first step.
    const isFormerPlan = restarts && plan?.steps.every(({ name }) => name !== 'finish-rolling') === true;
    const interrupts = runs && traitsOf(cluster.engine).peers?.renewalRestarts === true;
    const connections = interrupts ? 'It is restarted to load it.' : 'Existing connections stay open.';
    const certified = step('certify-servers', {
      title: `Give each server a new certificate${restarts ? ' if that needs no restart' : ''}. ${connections}`,
      nodes: reloaded,
      // Peers have no failover that waits for the lock, and some reload their files only periodically.
      deadline: byTopology(cluster, { 'primary-replica': '1m', group: '1m', slots: '1m', peers: '10m' } as const),
      do: async (tools) => {
        const { engine, each } = tools;
        const certify = async ({ id }: ClusterNode): Promise<Certified> => ({ nodeId: id, certificate: await engine.certifyNode(id, false) });
        if (!isFormerPlan) return each(reloaded, certify);
        return oneAtATime(tools, nodes, async (node) => {
          const done = await certify(node);
          if (primary !== undefined && node !== primary) await engine.verifyReplication(primary.id, [node.id]);
          return done;
        });
      },
      noUndo: 'Servers keep working with the new certificate.',
    });
    forwardStep('publish', {
      title: 'Record the certificates: from now on, new connections request them.',
      deadline: '1m',
      do: ({ record }) => record(...certifiedFacts(certified.result)),
    });
    const rolled = restarts ? rollNodes(given, { ...CERTIFY, nodes: restarted }) : undefined;
    if (runs && cluster.pool !== undefined) {
      forwardStep('certify-pool', {
        title: 'Give the pooled address a new certificate. Existing connections stay open.',
        deadline: '2m',
        do: async ({ endpoint, record }) => record(...poolFacts(await endpoint.certifyPool())),
        skippable: true,
      });
    }
    if (runs && primary !== undefined && replicas.length > 0) {
      forwardStep('follow-encrypted', {
        title: `Make the replicas connect to ${primary.name} with TLS.`,
        nodes: replicas,
        deadline: '2m',
        do: ({ engine }) => engine.attachFollowers(primary.id, replicas.map(({ id }) => id)),
        skippable: true,
      });
    }
    // Those of a restore in place are stopped, and get theirs when it is reverted.
    if (cluster.upgrade !== undefined) forwardStep('certify-standby', { ...certifyStandby(cluster), skippable: 'by-watcher' });
    if (input.refuseClear === true) {
      forwardStep('refuse-clear', {
        title: 'Refuse plaintext connections.',
        nodes,
        deadline: '2m',
        do: (tools) => refuseClear(tools, cluster),
        skippable: true,
      });
    }
    return {
      nodesTouched: nodes,
      // A node that is lost during the renewal must not block a failover.
      whenLate: 'undo',
      writePauseMs: rolled?.writePauseMs ?? 0,
      dataAtRisk: restarts ? 'Nothing: replicas are restarted cleanly, and the primary is not.' : 'Nothing: no server is restarted.',
      warnings: [
        ...(rolled?.warnings ?? []),
        ...(restarts ? ['A primary that has no certificate gets one as a replica: promote another node afterwards, then run this again.'] : []),
        ...(cluster.pool !== undefined && cluster.pool.certificate === undefined ? [{ danger: 'The pooled address then accepts only TLS connections.' }] : []),
        ...(input.refuseClear === true ? [{ danger: 'Clients without TLS are refused when they reconnect.' }] : []),
      ],
      undo: 'There is nothing to undo.',
      ...(interrupts && INTERRUPTED),
    };
  },
});

/** Fails the operation if a node was unreachable, since nothing would make it refuse plaintext later. */
const refuseClear = async ({ engine, each, record, patched }: StepTools, { name, nodes }: ClusterShape): Promise<object | undefined> => {
  const certified = await each(nodes, async ({ id }) => ({ nodeId: id, certificate: await engine.certifyNode(id, true) }));
  await record(...certifiedFacts(certified));
  const missed = nodes.filter(({ certificate }, at) => certificate?.onlyEncrypted !== true && certified[at]?.certificate == null);
  if (missed.length === 0 || !patched('plaintext-left-fails')) return undefined;
  const remedy = `Once every node is reachable and has a certificate, run ./holdfast clusters renew-certificates ${name} --refuse-clear`;
  return { failsWith: { code: 'plaintext-still-accepted', message: `Plaintext connections are still accepted on ${namesOf(missed).join(', ')}. ${remedy}` } };
};

const CERTIFY: RollingChange = {
  verb: 'certify',
  stops: 'server',
  manner: 'forward',
  // Records the certificate at once, since a server starts with TLS only if it has one on record.
  whileStopped: async ({ engine, record }, { id }) => record(...certifiedFacts([{ nodeId: id, certificate: await engine.certifyNode(id, false) }])),
};
