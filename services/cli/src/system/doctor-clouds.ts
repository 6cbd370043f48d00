import { withCommandsIn } from '@holdfast/infra/configuration';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import { CliContext } from '../context.js';
import { CliFailure } from '../problem.js';
import type { Finding } from './finding.js';

type Account = components['schemas']['CloudAccount'];
type Resource = components['schemas']['CloudResource'];

const CLOUD_MS = 60_000;
/** Other findings report these. */
const OF_THE_API = ['api-unreachable', 'unauthenticated', 'event-store-unavailable'];

const failureOf = (thrown: unknown): CliFailure => {
  if (thrown instanceof CliFailure) return thrown;
  throw thrown;
};

/** Refused credentials, and what is billed although no cluster uses it. Covers all projects that the token may enter, unless one is chosen. */
export const checkClouds = async (context: CliContext): Promise<Finding[]> => {
  try {
    const api = new HoldfastApi(context);
    const projects = context.project === undefined ? (await api.GET('/v1/projects')).items.map(({ name }) => name) : [context.project];
    return (await Promise.all(projects.map((project) => checkProject(context, project)))).flat();
  } catch (thrown) {
    const { problem, message, next } = failureOf(thrown);
    if (OF_THE_API.includes(problem.code)) return [];
    return [{ what: 'cloud accounts', verdict: 'note', found: `not checked: ${message}`, advice: next ?? 'See: ./holdfast accounts list' }];
  }
};

const checkProject = async ({ streams, options }: CliContext, project: string): Promise<Finding[]> => {
  const api = new HoldfastApi(new CliContext(streams, { ...options, project }), CLOUD_MS);
  const { items } = await api.GET('/v1/cloud-accounts');
  const findings = (await Promise.all(items.map((account) => checkAccount(api, account)))).flat();
  if (project === 'default') return findings;
  return findings.map(({ what, advice, ...rest }) => ({ what: `${what} of project ${project}`, ...rest, advice: advice && withCommandsIn(project, advice) }));
};

const checkAccount = async (api: HoldfastApi, { name }: Account): Promise<Finding[]> => {
  const what = `cloud account ${name}`;
  try {
    const { items } = await api.GET('/v1/cloud-accounts/{account}/resources', { params: { path: { account: name } } });
    const unused = items.filter(({ standing }) => standing !== 'in-use');
    if (unused.length > 0) return unused.map((resource) => ({ what, ...judge(name, resource) }));
    return [{ what, verdict: 'good', found: `the credentials work; resources: ${items.length}, none left over` }];
  } catch (thrown) {
    const { problem, message } = failureOf(thrown);
    if (problem.code === 'cloud-credentials-refused') return [{ what, verdict: 'bad', found: message, advice: `Run: ./holdfast accounts rotate ${name}` }];
    return [{ what, verdict: 'note', found: `not checked: ${message}`, advice: `Try again: ./holdfast accounts resources ${name}` }];
  }
};

const judge = (account: string, { kind, id, name, region, standing }: Resource): Omit<Finding, 'what'> => {
  const which = `${kind} ${name} (${region})`;
  if (standing === 'quarantined') {
    const advice = `It is deleted when its quarantine ends. See: ./holdfast accounts resources ${account}`;
    return { verdict: 'note', found: `${which} is in quarantine, and is still billed`, advice };
  }
  const isBilled = kind === 'server' || kind === 'address';
  return {
    verdict: isBilled ? 'bad' : 'note',
    found: `no cluster knows the ${which}${isBilled ? ', which is billed' : ''}${kind === 'server' ? ' and may hold a live database' : ''}`,
    advice: `If it is not needed${kind === 'server' ? ', power it off at the cloud, then' : ''}: ./holdfast accounts delete-resource ${account} ${kind} ${id}`,
  };
};
