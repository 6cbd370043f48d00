import { findNode, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { AnswerOf, CallName, RequestOf } from '@holdfast/infra/relay';
import { Inject, Injectable } from '@nestjs/common';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import type { InProject } from '../http/requests.js';
import { NodeGateway } from '../nodes/node-gateway.js';
import { notFound, Problem } from '../problems/problem.js';

type Rest<Name extends CallName> = Omit<RequestOf<Name>, 'clusterId' | 'nodeId'>;

/** Finds clusters of SQL engines, and asks their nodes. */
@Injectable()
export class SqlNodes {
  constructor(
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(NodeGateway) private readonly gateway: NodeGateway,
  ) {}

  /** Throws 404, or 409 for another engine and for a cluster that does not run. */
  async cluster(caller: InProject, idOrName: string): Promise<ExistingCluster> {
    const { cluster } = await this.locator.findOr404(caller, idOrName);
    this.requireAskable(cluster);
    return cluster;
  }

  /** Throws 409 for another engine and for a cluster that does not run. */
  requireAskable(cluster: ExistingCluster): void {
    const { name, engine, status } = cluster;
    if (traitsOf(engine).administeredBy === 'users') {
      const advice = `Use its own client, with the login from ./holdfast credentials show ${name} --administrator.`;
      throw new Problem(409, 'not-an-sql-engine', `Holdfast does not manage the databases, users and queries of ${engine}. ${advice}`);
    }
    if (traitsOf(engine).administeredBy !== 'holdfast') {
      throw new Problem(409, 'not-an-sql-engine', `Cluster ${name} runs ${engine}. Databases, users and queries are managed only for SQL engines.`);
    }
    if (status !== 'running') throw new Problem(409, 'cluster-not-running', `Cluster ${name} is ${status}, so its servers cannot be queried.`);
  }

  /** Throws 404. */
  node(cluster: ExistingCluster, idOrName: string): ClusterNode {
    const node = findNode(cluster, idOrName);
    if (node === undefined) throw notFound('unknown-node', `Cluster ${cluster.name} has no node ${idOrName}.`);
    return node;
  }

  /** Throws as `NodeGateway.call` does. */
  ask<Name extends CallName>(cluster: ExistingCluster, node: ClusterNode, name: Name, rest: Rest<Name>): Promise<AnswerOf<Name>> {
    return this.gateway.call({ cluster, node }, name, { clusterId: cluster.id, nodeId: node.id, ...rest });
  }

  /** Asks the primary, or the first member of a group that answers. */
  async askWriter<Name extends CallName>(cluster: ExistingCluster, name: Name, rest: Rest<Name>): Promise<[AnswerOf<Name>, ClusterNode]> {
    let problem = new Problem(409, 'node-not-available', `Cluster ${cluster.name} has no running primary.`);
    for (const node of cluster.nodes.filter(({ role, status }) => role !== 'replica' && status === 'active')) {
      try {
        return [await this.ask(cluster, node, name, rest), node];
      } catch (error) {
        if (!(error instanceof Problem) || error.status !== 409) throw error;
        problem = error;
      }
    }
    throw problem;
  }
}
