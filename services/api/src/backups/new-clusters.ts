import { findDefaultRepository, makesCluster, type DefaultBackups, type DeployClusterInput, type OperationRequest } from '@holdfast/domain';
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
  return found === undefined ? { outcome: 'no-repository' } : { outcome: 'scheduled', scope: found.scope, kind: found.location.kind, url: found.location.url };
};
