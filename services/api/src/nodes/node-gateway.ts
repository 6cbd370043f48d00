import { setTimeout as delay } from 'node:timers/promises';
import {
  allNodesOf, findNode, passwordsToMask, presentLog,
  type ClusterNode, type ExistingCluster, type LogLine, type LogPlace, type NodeSample,
} from '@holdfast/domain';
import { NoAnswer } from '@holdfast/infra/networks';
import { CallFailed, type AnswerOf, type CallName, type RequestOf } from '@holdfast/infra/relay';
import { Inject, Injectable, Logger } from '@nestjs/common';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import type { InProject } from '../http/requests.js';
import { notFound, Problem, toProblem, unavailable } from '../problems/problem.js';

export interface FoundNode {
  readonly cluster: ExistingCluster;
  readonly node: ClusterNode;
}

/** A node, or the endpoint's machine. */
interface AskedMachine {
  readonly cluster: ExistingCluster;
  readonly node: { readonly name: string; readonly address?: string | undefined };
}

/** Below the command line's limit for an answer. */
const CALL_MS_MAX = 8_000;
const RETRY_MS = 1_000;

type Follower = (samples: readonly NodeSample[]) => void;

/** Finds nodes, and asks the workers that watch them. */
@Injectable()
export class NodeGateway {
  private readonly log = new Logger('NodeGateway');
  /** By cluster id. */
  private readonly followers = new Map<string, Set<Follower>>();

  constructor(
    @Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
  ) {}

  /** Finds a node by its id or name, also a standby one. Throws 404. */
  async find(caller: InProject, clusterIdOrName: string, idOrName: string): Promise<FoundNode> {
    const { cluster } = await this.locator.findOr404(caller, clusterIdOrName);
    const node = findNode({ ...cluster, nodes: allNodesOf(cluster) }, idOrName);
    if (node === undefined) throw notFound('unknown-node', `Cluster ${cluster.name} has no node ${idOrName}.`);
    return { cluster, node };
  }

  /** Throws 503 if no worker answers, and 409 if the worker could not do it. */
  async call<Name extends CallName>({ cluster, node }: AskedMachine, name: Name, request: RequestOf<Name>, waitMs = CALL_MS_MAX): Promise<AnswerOf<Name>> {
    if (cluster.status === 'deleted' || node.address === undefined) throw new Problem(409, 'no-machine', `Node ${node.name} has no machine.`);
    try {
      return await this.dependencies.nodes.workers.call(name, request, waitMs);
    } catch (error) {
      if (error instanceof CallFailed) throw new Problem(409, 'node-not-available', `Node ${node.name}: ${error.message.replace(`${node.name}: `, '').replace(/\.?$/, '.')}`);
      if (!(error instanceof NoAnswer)) throw error;
      throw unavailable('no-worker', `No worker responded for node ${node.name} within ${waitMs / 1000} s. Either none is watching cluster ${cluster.name}, or the node's machine is unreachable.`);
    }
  }

  /** Returns a function that reads the node's log, as it may be shown. */
  async logOf(found: FoundNode): Promise<(place: LogPlace) => Promise<LogLine[]>> {
    const passwords = await passwordsToMask(found.cluster, this.dependencies.secrets);
    return async (place) => presentLog(await this.call(found, 'readLog', { clusterId: found.cluster.id, nodeId: found.node.id, place }), passwords);
  }

  /** Hands over the samples of these clusters, about one for each node and second, until the signal is aborted. Ignores clusters that are not found. */
  async follow(caller: InProject, clusterIdsOrNames: readonly string[], follower: Follower, signal: AbortSignal): Promise<void> {
    for (const idOrName of clusterIdsOrNames) {
      const found = await this.locator.find(caller, idOrName);
      if (found === undefined || found.cluster.status === 'deleted' || signal.aborted) continue;
      const known = this.followers.get(found.clusterId);
      const followers = (known ?? new Set()).add(follower);
      this.followers.set(found.clusterId, followers);
      signal.addEventListener('abort', () => followers.delete(follower));
      if (known === undefined) void this.askWhileFollowed(found.clusterId, followers);
    }
  }

  /** One call at a time for each cluster, however many follow it. */
  private async askWhileFollowed(clusterId: string, followers: ReadonlySet<Follower>): Promise<void> {
    while (followers.size > 0) {
      try {
        const samples = await this.dependencies.nodes.workers.call('nextSamples', { clusterId }, CALL_MS_MAX);
        for (const follower of followers) follower(samples);
      } catch (error) {
        // Without a worker or the database there are no samples, and pages show the values as unknown.
        if (followers.size > 0 && !(error instanceof NoAnswer) && toProblem(error) === undefined) this.log.warn({ err: error, clusterId }, 'Live samples cannot be read; retrying.');
        await delay(RETRY_MS, undefined, { ref: false });
      }
    }
    this.followers.delete(clusterId);
  }
}
