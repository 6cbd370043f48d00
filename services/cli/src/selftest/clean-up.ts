import { randomBytes } from 'node:crypto';
import { makesCluster, messageOf } from '@holdfast/domain';
import type { AcceptedOperation, HoldfastApi } from '../client/holdfast-api.js';
import { CliFailure } from '../problem.js';
import { blockerOf, failureOf, NotYet, OPERATION_MS, REASON, type Session } from './session.js';

const NAME = /^selftest-[0-9a-f]{8}(?:-copy)?$/;
/** A cloud's lists lag behind deletions. */
const LISTED_MS = 2 * 60_000;
const LIST_PAUSE_MS = 15_000;

export const newName = (): string => `selftest-${randomBytes(4).toString('hex')}`;
export const copyOf = (name: string): string => `${name}-copy`;

const hasStatus = (error: unknown, status: number): error is CliFailure => error instanceof CliFailure && error.problem.status === status;

const allPages = async <Item>(read: (cursor?: string) => Promise<{ items: readonly Item[]; nextCursor?: string }>, cursor?: string): Promise<Item[]> => {
  const { items, nextCursor } = await read(cursor);
  return [...items, ...(nextCursor === undefined ? [] : await allPages(read, nextCursor))];
};

/** The clusters of other self-tests. A name alone proves nothing: the latest operation that created it must have the self-test's reason. */
export const findTestClusters = async (api: HoldfastApi, provider: string): Promise<string[]> => {
  const clusters = await allPages((cursor) => api.GET('/v1/clusters', { params: { query: { cursor } } }));
  const names: string[] = [];
  for (const { id, name } of clusters.filter((each) => each.provider === provider && NAME.test(each.name))) {
    const operations = await allPages((cursor) => api.GET('/v1/operations', { params: { query: { cluster: id, cursor } } }));
    const [latest] = operations.filter(({ kind }) => makesCluster(kind)).sort((one, other) => other.acceptedAt.localeCompare(one.acceptedAt));
    if (latest?.reason === REASON) names.push(name);
  }
  return names;
};

/** Asks an operation to end. A stuck undo is never skipped, since that would leave its machines behind. */
const makeWay = async (session: Session, operationId: string): Promise<never> => {
  const operation = await session.operation(operationId);
  const { stuck, allowedAnswers } = operation;
  const wanted = stuck === undefined ? ['cancel'] : stuck.undoing ? [] : ['cancel', 'abort', 'skip'];
  const verb = wanted.find((each) => allowedAnswers.some((allowed) => allowed === each));
  if (verb === undefined && stuck !== undefined && !operation.answers.some(({ at }) => at >= stuck.since)) throw failureOf(operation);
  if (verb !== undefined) {
    await session.api.send('POST', `/v1/operations/${operationId}/${verb}`, { reason: REASON, step: stuck?.step }).catch((error: unknown) => {
      // It has gone on meanwhile.
      throw hasStatus(error, 409) ? new NotYet(error.message) : error;
    });
  }
  throw new NotYet(`Operation ${operationId} has not ended.`);
};

/** Deletes the cluster with its backups, whatever it is doing. Does nothing if it does not exist. */
export const removeCluster = async (session: Session, name: string): Promise<void> => {
  const deletion = await session.until(OPERATION_MS, async () => {
    const cluster = await session.cluster(name).catch((error: unknown) => {
      if (!hasStatus(error, 404)) throw error;
    });
    if (cluster === undefined || cluster.status === 'deleted') return undefined;
    if (cluster.operation !== undefined) return cluster.status === 'deleting' ? cluster.operation : makeWay(session, cluster.operation.id);
    try {
      return (await session.api.send<AcceptedOperation>('DELETE', `/v1/clusters/${name}`, { confirm: name, noBackup: true, reason: REASON })).operation;
    } catch (error) {
      const blocker = blockerOf(error);
      if (blocker === undefined) throw error;
      return makeWay(session, blocker);
    }
  });
  if (deletion !== undefined) await session.succeeded(deletion.id);
};

/** Tries all of them, copies first. */
export const removeClusters = async (session: Session, names: readonly string[], provider: string): Promise<void> => {
  const problems: string[] = [];
  for (const name of names.toSorted().reverse()) {
    await removeCluster(session, name).catch((error: unknown) => problems.push(`${name} may still exist. ${messageOf(error)}`));
  }
  if (problems.length > 0) throw new Error(`${problems.join(' ')} To try again: ./holdfast selftest --provider ${provider} --clean-up`);
};

export const expectNoResources = (session: Session, account: string, names: readonly string[]): Promise<void> => {
  const { api } = session;
  const look = async (): Promise<void> => {
    const { items } = await api.GET('/v1/cloud-accounts/{account}/resources', { params: { path: { account } } });
    const left = items.filter(({ cluster }) => names.includes(cluster?.name ?? '')).map(({ kind, name }) => `${kind} ${name}`);
    if (left.length > 0) throw new NotYet(`The account still holds ${left.join(', ')}. See: ./holdfast accounts resources ${account}`);
  };
  return session.until(LISTED_MS, look, LIST_PAUSE_MS);
};
