import { findDriver, Queues } from '@holdfast/activities';
import { findNode, presentQuery, type ServerAddress, type SqlAdministration, type SqlNodeCalls } from '@holdfast/domain';
import type { CallHandlers } from '@holdfast/infra/relay';
import { serverAndLogin } from '../../shared/node-probe.js';
import type { SamplerParts } from './sampler.js';
import { consoleHandlers, type IfWatched } from './sql-console.js';

/** Reports use the connections that a server reserves for Holdfast, so each node gets one at a time. */
const WAITING_PER_NODE_MAX = 8;

type Ask<Answer> = (driver: SqlAdministration, server: ServerAddress, login: Parameters<SqlAdministration['cancel']>[1]) => Promise<Answer>;

/** Answers the API's calls about databases, users and queries. */
export const sqlHandlers = ({ engines, secrets }: Pick<SamplerParts, 'engines' | 'secrets'>, ifWatched: IfWatched): Pick<CallHandlers, keyof SqlNodeCalls> => {
  const queues = new Queues();
  const ask = <Answer>({ clusterId, nodeId }: { clusterId: string; nodeId: string }, work: Ask<Answer>, queue = nodeId): Promise<Answer> | undefined =>
    ifWatched(clusterId, async (cluster) => {
      const [node, driver] = [findNode(cluster, nodeId), findDriver(engines, cluster)?.sql];
      if (node === undefined || driver === undefined) throw new Error('This worker cannot read its databases, users and queries.');
      if (queues.lengthOf(queue) >= WAITING_PER_NODE_MAX) throw new Error('Too many requests are waiting for it. Try again.');
      return queues.run(queue, async () => work(driver, ...(await serverAndLogin(secrets, cluster, node))));
    });
  return {
    ...consoleHandlers({ engines, secrets }, ifWatched),
    listDatabases: (request) => ask(request, (driver, ...at) => driver.databases(...at, request.page)),
    listUsers: (request) => ask(request, (driver, ...at) => driver.users(...at, request.page)),
    listQueries: (request) => ask(request, async (driver, ...at) => presented(await driver.queries(...at, request.limit), request.withTexts)),
    listStatements: (request) =>
      ask(request, async (driver, ...at) => {
        const top = await driver.statements(...at, request.order, request.limit);
        return { ...top, items: presented(top.items, request.withTexts) };
      }),
    // Its own queue: a cancellation must not wait for reports on an overloaded server.
    cancelQuery: (request) => ask(request, (driver, ...at) => driver.cancel(...at, request.queryId), `cancel ${request.nodeId}`),
  };
};

const presented = <Row extends { readonly text?: string | undefined }>(rows: readonly Row[], withTexts: boolean): Row[] =>
  rows.map((row) => ({ ...row, text: withTexts ? presentQuery(row.text ?? '') : undefined }));
