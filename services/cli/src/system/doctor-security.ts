// What `doctor --security` finds out about clusters, through the API.
import { withCommandsIn } from '@holdfast/infra/configuration';
import { HoldfastApi } from '../client/holdfast-api.js';
import { CliContext } from '../context.js';
import { CliFailure } from '../problem.js';
import { bad, good, note, type Finding } from './finding.js';

/** The alerts that say what is old. */
const OF_AGE: readonly string[] = ['certificate', 'updates', 'end-of-life'];

/** Covers all projects that the token may enter, unless one is chosen. */
export const checkSecurityOfClusters = async (context: CliContext): Promise<Finding[]> => {
  try {
    const projects = context.project === undefined ? (await new HoldfastApi(context).GET('/v1/projects')).items.map(({ name }) => name) : [context.project];
    return (await Promise.all(projects.map((project) => checkProject(context, project)))).flat();
  } catch (failure) {
    if (!(failure instanceof CliFailure)) throw failure;
    return [bad('clusters', `not checked: ${failure.message}`, failure.next ?? 'Check the URL and your login: ./holdfast whoami')];
  }
};

const checkProject = async ({ streams, options }: CliContext, project: string): Promise<Finding[]> => {
  const api = new HoldfastApi(new CliContext(streams, { ...options, project }));
  const findings: Finding[] = [];
  for await (const { name, status } of api.list('/v1/clusters')) {
    findings.push(...(status === 'running' ? await checkCluster(api, name) : [note(name, `not checked: it is ${status}`, 'Check again once it runs.')]));
  }
  for await (const { rule, cluster, title, evidence, advice, command } of api.list('/v1/alerts', { params: { query: { state: 'firing' } } })) {
    if (OF_AGE.includes(rule)) findings.push(bad(cluster.name, `${title}: ${evidence}`, command === undefined ? advice : `Run: ${command}`));
  }
  if (project === 'default') return findings;
  return findings.map(({ what, advice, ...rest }) => ({ what: `${what} of project ${project}`, ...rest, advice: advice && withCommandsIn(project, advice) }));
};

const checkCluster = async (api: HoldfastApi, cluster: string): Promise<Finding[]> => {
  const { findings, listeners } = await api.GET('/v1/clusters/{cluster}/security', { params: { path: { cluster } } });
  const { areNodesConfined } = await api.GET('/v1/clusters/{cluster}/backups', { params: { path: { cluster } } });
  const backups = note(`backups of ${cluster}`, 'a node can delete them', 'See docs/how-to/set-up-a-repository.md#confine-the-nodes');
  return [
    ...(findings.length === 0 ? [good(cluster, `${listeners.length} listening ports, all known; nothing is open or unencrypted`)] : []),
    ...findings.map(({ verdict, machines, found, advice }) => ({
      what: machines.length === 0 ? cluster : `${cluster} (${machines.join(', ')})`,
      verdict,
      found,
      advice,
    })),
    ...(areNodesConfined ? [] : [backups]),
  ];
};
