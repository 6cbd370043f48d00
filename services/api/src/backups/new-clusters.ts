import {
  findDefaultRepository,
  isCloudProvider,
  makesCluster,
  whyUnusableOnCloud,
  type DefaultBackups,
  type DeployClusterInput,
  type OperationRequest,
  type RepositoryLogin,
} from '@holdfast/domain';
import type { ApiDependencies } from '../api-dependencies.js';

/** Adds to a request for a new cluster how it will be backed up. That is stored with the cluster's first event, so no crash can lose it. */
export const withDefaultBackups = async (ports: ApiDependencies, project: string, request: OperationRequest): Promise<OperationRequest> => {
  const input = request.input as DeployClusterInput;
  if (!makesCluster(request.kind) || input.defaultBackups !== undefined) return request;
  return { ...request, input: { ...input, defaultBackups: await defaultBackupsOn(ports, project, input.provider) } };
};

export const defaultBackupsOn = async (ports: ApiDependencies, project: string, provider: string): Promise<DefaultBackups> => {
  if (ports.backsUpByDefault !== true) return { outcome: 'off' };
  const found = await findDefaultRepository(ports, { project, provider });
  if (found === undefined) return { outcome: 'no-repository' };
  const { scope, location, loginReference } = found;
  if (isCloudProvider(provider)) {
    const login = loginReference === undefined ? '{}' : await ports.secrets.get(loginReference);
    const cause = whyUnusableOnCloud(location, JSON.parse(login) as RepositoryLogin);
    if (cause !== undefined) return { outcome: 'no-repository', cause };
  }
  return { outcome: 'scheduled', scope, kind: location.kind, url: location.url, ...(found.hasConfinedNodes && { hasConfinedNodes: true }) };
};
