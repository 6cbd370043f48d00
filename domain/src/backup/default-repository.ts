// The repository that a cluster is backed up to until a user configures one. See docs/explanation/backups.md.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { risksIn } from '../catalogue/extensions.js';
import { traitsOfProvider } from '../catalogue/providers.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { FactMetadata } from '../kernel/fact.js';
import { projectOfCluster } from '../people/people.js';
import type { BackupRepositories, RepositoryLocation, RepositoryLogin } from '../ports/backups.js';
import type { DefaultScope } from './backup-choice.js';
import type { EventStore, StateFold } from '../ports/event-store.js';
import type { Secrets } from '../ports/secrets.js';
import { DEFAULT_SCHEDULE } from './backup-schedule.js';
import { isDefaultPending, isSamePlace, repositoryEvents } from './backups.rules.js';
import { backupSecretPrefix, ensureBackupKeys } from './backup-keys.js';
import { loginTraitsOf, newRepositoryId, recordBackups, repositoryLoginReference, type ClusterBackups, type Repository } from './backups.state.js';
import { requireUsableByNodes } from './cloud-repository.js';

/** The facts of `defaultRepositoryStream`. Those of the installation have no `project`. */
export type DefaultRepositoryEvent =
  | { type: 'DefaultRepositorySet'; data: { project?: string; location: RepositoryLocation; loginReference: string; hasConfinedNodes?: true } }
  | { type: 'DefaultRepositoryRemoved'; data: { project?: string } };

export interface DefaultRepository {
  readonly scope: DefaultScope;
  readonly location: RepositoryLocation;
  /** Of the secret that holds the login. The folder of provider `local` has none. */
  readonly loginReference?: string;
  readonly hasConfinedNodes?: true;
}

/** @param project undefined for the installation */
export const defaultRepositoryStream = (project: string | undefined): string =>
  project === undefined ? 'backup-default-installation' : `backup-default-of-${project}`;

export const DEFAULT_REPOSITORY_FOLD: StateFold<{ readonly current?: DefaultRepository }> = {
  name: 'default-repository',
  shape: 1,
  initial: {},
  evolve: (state, fact) => {
    const { type, data } = fact as unknown as DefaultRepositoryEvent;
    switch (type) {
      case 'DefaultRepositorySet': {
        const { project, ...set } = data;
        return { current: { scope: project === undefined ? 'installation' : 'project', ...set } };
      }
      case 'DefaultRepositoryRemoved':
        return {};
      default:
        return state;
    }
  },
};

type Reader = Pick<EventStore, 'readState'>;

/** @param project undefined for the installation */
export const readDefaultRepository = async (store: Reader, project: string | undefined): Promise<DefaultRepository | undefined> =>
  (await store.readState(defaultRepositoryStream(project), DEFAULT_REPOSITORY_FOLD))?.state.current;

/** The project's default, or else the installation's, or else on provider `local` the folder. */
export const findDefaultRepository = async (
  { store, backups }: { readonly store: Reader; readonly backups: { readonly defaultFolder: string } },
  cluster: Pick<ClusterShape, 'project' | 'provider'>,
): Promise<DefaultRepository | undefined> => {
  const [ofProject, ofInstallation] = await Promise.all([projectOfCluster(cluster), undefined].map((owner) => readDefaultRepository(store, owner)));
  const folder: DefaultRepository = { scope: 'folder', location: { kind: 'local', url: backups.defaultFolder } };
  return ofProject ?? ofInstallation ?? (traitsOfProvider(cluster.provider).sharesComputer ? folder : undefined);
};

export interface DefaultRepositoryPorts {
  readonly store: Pick<EventStore, 'readState' | 'append'>;
  readonly secrets: Pick<Secrets, 'get' | 'put' | 'ensure'>;
  readonly backups: { readonly repositories: BackupRepositories; readonly defaultFolder: string };
}

export interface Recording {
  readonly meta: FactMetadata;
  readonly newId: () => string;
  /** Called after the repository's test, which takes seconds, and before the cluster gets the login. Throws to refuse. */
  readonly confirm?: (repository: Repository) => Promise<void>;
}

/**
 * Gives a new cluster the default repository that its deployment has asked for. Does nothing if that is done, or if a user has configured another first.
 * The keeper calls it, and so does whatever needs the repository sooner. Throws RepositoryFailed.
 */
export const setUpPendingDefault = (spec: EngineSpec, ports: DefaultRepositoryPorts, cluster: ClusterShape, recording: Recording): Promise<ClusterBackups> =>
  adoptDefault(spec, ports, cluster, recording, async (state) => {
    const found = isDefaultPending(cluster, state) ? await findDefaultRepository(ports, cluster) : undefined;
    // If the project's default is removed meanwhile, superusers must not get the login that all projects share.
    const isUnplanned = found?.scope === 'installation' && (cluster.defaultBackups as { scope: DefaultScope }).scope !== 'installation';
    return isUnplanned && risksIn(spec, cluster.extensions).length > 0 ? undefined : found;
  });

/** Gives the cluster a folder, a key and a daily schedule of its own in the repository that `choose` returns. Can be repeated. Throws RepositoryFailed. */
export const adoptDefault = (
  spec: EngineSpec,
  { store, secrets, backups }: DefaultRepositoryPorts,
  cluster: ClusterShape,
  recording: Recording,
  choose: (state: ClusterBackups) => Promise<DefaultRepository | undefined>,
): Promise<ClusterBackups> =>
  recordBackups(store, { clusterId: cluster.id, ...recording }, async (state) => {
    const chosen = await choose(state);
    if (chosen === undefined) return [];
    const { scope, location, loginReference } = chosen;
    const { kind, url, endpoint } = location;
    // Stored, so that repeated and concurrent attempts make the same folder.
    const suffix = await secrets.ensure(`${backupSecretPrefix(cluster.id)}folder/${JSON.stringify([kind, url, endpoint])}`, async () => recording.newId());
    const id = state.repositories.find((other) => !other.isSecond && isSamePlace(other.location, location))?.id ?? newRepositoryId(cluster.id, suffix);
    const keys = await ensureBackupKeys({ secrets, backups }, cluster.id, state);
    const login = loginReference === undefined ? '{}' : await secrets.get(loginReference);
    const given = JSON.parse(login) as RepositoryLogin;
    requireUsableByNodes(cluster, location, given);
    const repository: Repository = { id, location, schedule: DEFAULT_SCHEDULE, defaultOf: scope, keepsDays: true, ...loginTraitsOf(given) };
    const mustExist = state.backups.some(({ repositoryId }) => repositoryId === id);
    await backups.repositories.open({ clusterId: id, location, ...keys, login: given }).check({ mustExist });
    await recording.confirm?.(repository);
    await secrets.put(repositoryLoginReference(cluster.id, id), login);
    return repositoryEvents(spec, cluster, state, repository);
  });
