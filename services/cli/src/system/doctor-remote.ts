// What `doctor` finds out through the API, and so from any computer.
import { json } from 'node:stream/consumers';
import { CONTROL_PLANE } from '@holdfast/domain';
import { HoldfastApi } from '../client/holdfast-api.js';
import { nodeTransport } from '../client/node-transport.js';
import { temporalPage } from '../client/temporal-page.js';
import type { CliContext } from '../context.js';
import { CliFailure } from '../problem.js';
import { checkClouds } from './doctor-clouds.js';
import { checkLocales } from './doctor-locales.js';
import { checkMembers } from './doctor-members.js';
import { checkTuning } from './doctor-tuning.js';
import { bad, good, note, type Finding } from './finding.js';

/** Less than usual, so that a move is reported, and not waited for. */
const ANSWER_MS = 9_000;

export const checkThroughApi = async (context: CliContext): Promise<readonly Finding[]> => {
  const api = new HoldfastApi(context, ANSWER_MS);
  try {
    const { permissions } = await api.GET('/v1/session');
    const lacking = ['cluster.read', 'operation.read', 'alert.read'].filter((permission) => !permissions.includes(permission));
    if (lacking.length > 0) return [bad('token', `lacks ${lacking.join(', ')}`, 'Use an installation token.')];
    const checks = [checkServices(api), checkOwnAlerts(api), ...[checkMembers, checkClusters, checkOperations, checkClouds].map((check) => check(context))];
    return (await Promise.all(checks.map((check) => check.catch(asFinding)))).flat();
  } catch (failure) {
    return asFinding(failure);
  }
};

const asFinding = (failure: unknown): readonly Finding[] => {
  if (!(failure instanceof CliFailure)) throw failure;
  return [bad('api', failure.message, failure.next ?? 'Check the URL and your login: ./holdfast whoami')];
};

/** Without the client library, which drops the body of a 503. */
const readinessOf = async ({ answeredAt, target }: HoldfastApi): Promise<readonly { name: string; ok: boolean; detail: string }[]> => {
  const request = { method: 'GET', url: `${answeredAt}/readyz`, headers: {}, body: undefined, signal: AbortSignal.timeout(ANSWER_MS) };
  const { status, body } = await nodeTransport(request, target.authority);
  const { parts } = (await json(body)) as { parts?: Awaited<ReturnType<typeof readinessOf>> };
  if (parts === undefined) throw new Error(`HTTP ${status}`);
  return parts;
};

const checkServices = async (api: HoldfastApi): Promise<Finding[]> => {
  const parts = await readinessOf(api).catch((error: Error) => [{ name: 'api', ok: false, detail: `/readyz does not answer: ${error.message}` }]);
  const advice = 'If it persists, run on the active server: ./holdfast logs';
  // Lists are behind for a moment after every event.
  return parts.map(({ name, ok, detail }) => (ok ? good(name, detail) : (detail.startsWith('Lists are behind') ? note : bad)(name, detail, advice)));
};

/** Holdfast's own backups, and a Temporal that runs nothing, show only in its alerts. */
const checkOwnAlerts = async (api: HoldfastApi): Promise<Finding[]> => {
  const findings: Finding[] = [];
  for await (const alert of api.list('/v1/alerts', { params: { query: { state: 'firing' } } })) {
    if (alert.cluster.id === CONTROL_PLANE.id) findings.push(bad(CONTROL_PLANE.name, `${alert.title}: ${alert.evidence}`, alert.advice));
  }
  return findings;
};

/** Operations that wait for a person or retry a step, with the reason. */
export const checkOperations = async (context: CliContext): Promise<readonly Finding[]> => {
  try {
    const api = new HoldfastApi(context);
    const lists = await Promise.all((['stuck', 'running'] as const).map((state) => api.GET('/v1/operations', { params: { query: { state, limit: '20' } } })));
    const findings: Finding[] = [];
    for (const { id, cluster } of lists.flatMap(({ items }) => items)) {
      const { stuck, steps } = await api.GET('/v1/operations/{operation}', { params: { path: { operation: id } } });
      const page = await temporalPage(context, id);
      const [what, advice] = [`${id} of ${cluster.name}`, `See: ./holdfast operations show ${id}${page === undefined ? '' : `, or ${page}`}`];
      const running = steps.find(({ status }) => status === 'running');
      if (stuck !== undefined) findings.push(bad(what, `stuck since ${stuck.since}, at ${stuck.step}: ${stuck.problem.message}`, advice));
      else if (running?.problem !== undefined) findings.push(note(what, `is retrying ${running.name} after: ${running.problem.message}`, advice));
    }
    return findings.length === 0 ? [good('operations', 'none is stuck')] : findings;
  } catch {
    return []; // `checkParts` tells why the API does not answer, or refuses the token.
  }
};

/** One finding for each cluster that is not healthy, or one for all. Returns nothing if the API is unavailable, which is reported separately. */
export const checkClusters = async (context: CliContext): Promise<readonly Finding[]> => {
  const api = new HoldfastApi(context);
  const findings: Finding[] = [];
  const notes: Finding[] = [];
  let count = 0;
  try {
    for await (const cluster of api.list('/v1/clusters')) {
      count += 1;
      if (cluster.health === 'degraded' || cluster.health === 'unknown') findings.push(await checkCluster(api, cluster.name));
      findings.push(...(await checkBackups(api, cluster.name)));
      notes.push(...(await checkLocales(api, cluster)), ...(await checkTuning(api, cluster)));
    }
  } catch {
    return []; // The token's finding tells why.
  }
  return [...(findings.length > 0 ? findings : [good('clusters', `${count}, none is degraded`)]), ...notes];
};

const checkBackups = async (api: HoldfastApi, cluster: string): Promise<Finding[]> => {
  const { backups } = await api.GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });
  return backups?.failingSince === undefined
    ? []
    : [bad(`backups of ${cluster}`, `failing since ${backups.failingSince}; ${backups.summary}`, `See: ./holdfast backups show ${cluster}`)];
};

const checkCluster = async (api: HoldfastApi, cluster: string): Promise<Finding> => {
  const { health } = await api.GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });
  const advice = health?.advice ?? `See: ./holdfast clusters show ${cluster}`;
  const found = `${health?.state ?? 'deleted'}${health?.since === undefined ? '' : ` since ${health.since}`}${health?.evidence === undefined ? '' : `: ${health.evidence}`}`;
  return health?.state === 'degraded' ? bad(`cluster ${cluster}`, found, advice) : note(`cluster ${cluster}`, found, advice);
};
