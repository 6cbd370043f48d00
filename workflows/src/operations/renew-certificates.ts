import { allEncrypt, capabilitiesOf, primaryOf, replicasOf, topologyOf, type ClusterNode } from '@holdfast/domain';
import { findEngine, traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf } from '../lib/operation.js';
import { conflict } from '../lib/plan-operation.js';
import { certifiedFacts, type Certified } from './endpoint-steps.js';

const INPUT = {
  refuseClear: { type: 'flag', description: 'From now on, connections that are not encrypted are refused, but those that do not leave the server’s computer. New clusters begin so.' },
} as const;

/** Starts automatically when certificates have passed two thirds of their lifetime: see `Remedies` in the worker. */
export const renewCertificates = operation<typeof INPUT, InputOf<typeof INPUT>>({
  name: 'renew-certificates',
  summary: 'Gives every server a new certificate while the cluster serves. One that had none is encrypted from then on.',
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
      return conflict('cluster-stopped', `Cluster ${cluster.name} is stopped, so only certificates that it has can be renewed. To start it, run ./holdfast clusters start ${cluster.name}.`);
    }
    const engine = findEngine(cluster.engine);
    if (engine === undefined || capabilitiesOf(engine, cluster.version).encryption[cluster.mode] !== 'works') return conflict('no-encryption', `Holdfast cannot encrypt ${cluster.engine} in mode ${cluster.mode}.`);
    if (cluster.nodes.some(({ certificate }) => certificate !== undefined)) return undefined;
    const { mixesEncryption, firstCertificateRestarts } = traitsOf(cluster.engine);
    if (topologyOf(cluster).startsTogether && firstCertificateRestarts === true) {
      return conflict('no-encryption', `Group ${cluster.name} was deployed without TLS, and Holdfast cannot switch a running group of ${engine.title} to it. Deploy a new cluster, and move the data there.`);
    }
    if (mixesEncryption) return undefined;
    return conflict('no-encryption', `Servers of ${engine.title} take either encrypted connections or others, and the clients of ${cluster.name} do not encrypt. Deploy a new cluster, and move the data there.`);
  },
  runbook: ({ cluster, input, step, forwardStep }) => {
    const { nodes } = cluster;
    const primary = primaryOf(cluster);
    const replicas = replicasOf(cluster);
    const runs = cluster.status !== 'stopped';
    const restarts = runs && traitsOf(cluster.engine).firstCertificateRestarts === true && nodes.some(({ certificate }) => certificate === undefined);
    const certified = step('certify-servers', {
      title: restarts ? 'Give each server a certificate, one after the other. A replica that had none is restarted, and follows before the next one is.' : 'Give each server a new certificate. Open connections stay.',
      nodes,
      deadline: restarts ? `${nodes.length * RESTART_MINUTES}m` : '1m',
      do: async ({ engine, each }) => {
        const certify = async ({ id }: ClusterNode): Promise<Certified> => ({ nodeId: id, certificate: await engine.certifyNode(id, false) });
        if (!restarts) return each(nodes, certify);
        const done: Certified[] = [];
        for (const node of nodes) {
          done.push(await certify(node));
          if (primary !== undefined && node !== primary) await engine.verifyReplication(primary.id, [node.id]);
        }
        return done;
      },
      noUndo: 'Servers with a new certificate serve as before.',
    });
    forwardStep('publish', {
      title: 'Record the certificates: from now on, whoever connects asks for them.',
      deadline: '1m',
      do: ({ record }) => record(...certifiedFacts(certified.result)),
    });
    if (runs && cluster.pool !== undefined) {
      forwardStep('certify-pool', {
        title: 'Give the pooled address a new certificate. Open connections stay.',
        deadline: '2m',
        do: async ({ endpoint, record }) => {
          const pool = await endpoint.certifyPool();
          if (pool !== null) await record({ type: 'PoolOpened', ...pool });
        },
        skippable: true,
      });
    }
    if (runs && primary !== undefined && replicas.length > 0) {
      forwardStep('follow-encrypted', {
        title: `Let the replicas ask ${primary.name} for its certificate.`,
        nodes: replicas,
        deadline: '2m',
        do: ({ engine }) => engine.attachFollowers(primary.id, replicas.map(({ id }) => id)),
        skippable: true,
      });
    }
    if (input.refuseClear === true) {
      forwardStep('refuse-clear', {
        title: 'Refuse connections that are not encrypted.',
        nodes,
        deadline: '2m',
        do: async ({ engine, each, record }) =>
          record(...certifiedFacts(await each(nodes, async ({ id }) => ({ nodeId: id, certificate: await engine.certifyNode(id, true) })))),
        skippable: true,
      });
    }
    return {
      nodesTouched: nodes,
      // A node that is lost during the renewal must not block a failover.
      whenLate: 'undo',
      dataAtRisk: restarts ? 'Nothing: replicas are restarted in good order, and the primary is not.' : 'Nothing: no server is restarted.',
      warnings: [
        ...(restarts ? ['Connections to a replica end when it is restarted. A primary that has no certificate gets one as a replica: promote another node afterwards, then run this again.'] : []),
        ...(cluster.pool !== undefined && cluster.pool.certificate === undefined ? ['The pooled address takes only encrypted connections from then on.'] : []),
        ...(input.refuseClear === true ? ['Clients that do not encrypt are refused when they connect again.'] : []),
      ],
      undo: 'There is nothing to undo.',
    };
  },
});

/** A clean restart flushes the server's memory to disk and reads much of it back. */
const RESTART_MINUTES = 5;
