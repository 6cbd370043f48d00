// Backup repositories and their schedules. No change forgets a repository or deletes a backup.
import {
  currentRepository,
  decideRepository,
  decideSecond,
  DEFAULT_SCHEDULE,
  evolveBackups,
  hasPointInTime,
  isDefaultPending,
  isSamePlace,
  keepsNothing,
  loginTraitsOf,
  secondAt,
  secondOf,
  traitsOfProvider,
  whyUnusableOnCloud,
  withNewLogin,
  type BackupEvent,
  type ClusterBackups,
  type Repository,
  type RepositoryLocation,
  type RepositoryLogin,
} from '@holdfast/domain';
import { writeDuration } from '@holdfast/domain/grammar';
import { specOf } from '@holdfast/engines/specs';
import type { WantedRepository } from './document.js';
import { defined, refusedAt, wrong, type Aspect, type ClusterState, type Finding, type RouteCall, type Step, type Surroundings } from './findings.js';

const ROUTE = '/v1/clusters/{cluster}';

/** Configuring a repository retires the default, so the default comes last. A folder comes first, since it inherits the default's right to a schedule. */
const ORDER: readonly WantedRepository['kind'][] = ['local', 'borg', 's3', 'default'];

/** The repositories that get new backups. A default counts from the deployment on, although the keeper sets it up moments later. */
export const repositoriesOf = (state: ClusterState, surroundings: Pick<Surroundings, 'defaultRepository'>): Repository[] =>
  settled(state, surroundings).repositories.filter(({ isRetired, isSecond }) => !isRetired && !isSecond);

const settled = ({ cluster, backups: present }: ClusterState, { defaultRepository }: Pick<Surroundings, 'defaultRepository'>): ClusterBackups =>
  defaultRepository !== undefined && isDefaultPending(cluster, present)
    ? evolveBackups(present, { type: 'RepositoryConfigured', data: { repository: adopted(defaultRepository) } }, '')
    : present;

const adopted = ({ location, scope }: NonNullable<Surroundings['defaultRepository']>): Repository => ({
  id: 'default',
  location,
  schedule: DEFAULT_SCHEDULE,
  defaultOf: scope,
  keepsDays: true,
});

export const timeOfDay = (offsetMs: number): string => new Date(offsetMs).toISOString().slice(11, 16);

export const backups: Aspect = function* ({ backups: wanted }, present, surroundings) {
  if (wanted === undefined) return;
  const state = { ...present, backups: settled(present, surroundings) };
  const current = repositoriesOf(state, surroundings);
  const matchOf = ({ kind }: WantedRepository): Repository | undefined =>
    current.find(({ location, defaultOf }) => (kind === 'default' ? defaultOf !== undefined : location.kind === kind));
  const retiresDefault = wanted.repositories.some((each) => each.kind !== 'default' && matchOf(each) === undefined);
  const listed = [...wanted.repositories.entries()].sort(([, one], [, other]) => ORDER.indexOf(one.kind) - ORDER.indexOf(other.kind));
  const placing = listed.flatMap(([at, each]) => {
    const field = `backups.repositories.${at}`;
    if (each.kind !== 'default') return place(field, each, state, { ...surroundings, retiresDefault });
    const taken = (matchOf(each) ?? surroundings.defaultRepository)?.location.kind;
    if (wanted.repositories.some(({ kind }) => kind === taken)) {
      return [wrong(`${field}.kind`, 'duplicate', `The default repository is of the kind ${taken}, and a cluster has one of each kind. Remove one.`)];
    }
    return matchOf(each) === undefined ? [useDefault(field, state, surroundings)] : [];
  });
  if (placing.length > 0) return yield* placing;
  // Schedules end last, so that the cluster has one all the time if the document has one.
  const endingLast = listed.toSorted(([, one], [, other]) => Number(one.every === 0) - Number(other.every === 0));
  for (const [at, each] of endingLast) yield* schedule(`backups.repositories.${at}`, each, matchOf(each) as Repository, state);
  for (const { location, defaultOf } of current.filter((repository) => !wanted.repositories.some((each) => matchOf(each) === repository))) {
    const kind = defaultOf === undefined ? location.kind : 'default';
    yield { note: `The ${kind} repository of ${state.cluster.name} is not listed, and stays as it is. To end its schedule, list it with every: off.` };
  }
};

/** Completes a step by the rules of its route. */
const recording = (step: Omit<Step, 'after'>, { cluster, backups: before }: ClusterState, repository: Repository, isSchedule = false): Finding => {
  const decision = decideRepository(specOf(cluster.engine), cluster, before, repository, isSchedule ? 'BackupScheduleChanged' : 'RepositoryConfigured');
  return decision.accepted ? withOutcome(step, { cluster, backups: before }, decision.events) : refusedAt(step.field, decision.refusal);
};

const hasSchedule = ({ repositories }: ClusterBackups): boolean => repositories.some((each) => each.schedule !== undefined && each.isRetired !== true);

/** The log is archived only while some repository has a schedule. */
const withoutSchedule = (cluster: ClusterState['cluster']): string => {
  const recovery = hasPointInTime(specOf(cluster.engine), cluster) ? ' and no point-in-time recovery' : '';
  return `Cluster ${cluster.name} would have no scheduled backups${recovery}, so what is written from then on could not be restored.`;
};

const withOutcome = (step: Omit<Step, 'after'>, { cluster, backups: before }: ClusterState, events: readonly BackupEvent[]): Finding => {
  const after = events.reduce((state, event) => evolveBackups(state, event, ''), before);
  const retired = before.repositories.filter(({ id, isRetired }) => !isRetired && after.repositories.some((other) => other.id === id && other.isRetired));
  const warnings = retired.map(({ location }) => `${location.url} gets no more backups. Those that it has stay until they expire.`);
  const dataLoss = hasSchedule(before) && !hasSchedule(after) ? withoutSchedule(cluster) : undefined;
  return {
    step: {
      ...step,
      warnings: [...(step.warnings ?? []), ...warnings, ...(dataLoss === undefined ? [] : [{ danger: dataLoss }])],
      ...(dataLoss !== undefined && { dataLoss }),
      after: (state) => ({ ...state, backups: after }),
    },
  };
};

const useDefault = (field: string, state: ClusterState, { defaultRepository }: Surroundings): Finding => {
  const { provider, cloud } = state.cluster;
  if (defaultRepository === undefined) {
    return wrong(`${field}.kind`, 'no-repository', `There is no default repository for provider ${provider}. Set one with ./holdfast backups set-default.`);
  }
  const cause = cloud && whyUnusableOnCloud(defaultRepository.location, {});
  if (cause !== undefined) return wrong(`${field}.kind`, 'repository-refused', cause);
  const call = { route: `POST ${ROUTE}/backup-repository/default`, body: {} };
  return recording({ key: 'repository:default', field, summary: 'Back up to the default repository.', call }, state, adopted(defaultRepository));
};

const place = (
  field: string,
  wanted: WantedRepository,
  state: ClusterState,
  { defaultFolder, retiresDefault }: Surroundings & { retiresDefault: boolean },
): Finding[] => {
  const { cluster, backups: present } = state;
  const { kind } = wanted as Pick<RepositoryLocation, 'kind'>;
  const before = currentRepository(present, kind);
  const folder = kind === 'local' && traitsOfProvider(cluster.provider).sharesComputer ? defaultFolder : undefined;
  const change = changeOfPlace(field, wanted, before, cluster, { folder, isForced: before?.defaultOf !== undefined && retiresDefault });
  if (change === undefined || !('location' in change)) return change === undefined ? [] : [change];
  const { location, login, body, secrets } = change;
  const step = {
    key: `repository:${kind}`,
    field,
    ...inWords('Back up', location, wanted.login),
    call: { route: `PUT ${ROUTE}/backup-repository`, body },
    secrets,
  };
  const updated = withNewLogin(present, location, login);
  if (updated !== undefined) return [withOutcome(step, state, updated.events)];
  const id = before !== undefined && isSamePlace(before.location, location) ? before.id : `new-${kind}`;
  return [recording(step, state, { id, location, ...scheduleOfNew(cluster, present, kind), ...loginTraitsOf(login) })];
};

export const secondRepository: Aspect = ({ secondRepository: wanted }, state) => {
  if (wanted === undefined) return [];
  const [field, { cluster, backups: present }] = ['secondRepository', state];
  const before = secondOf(present);
  const decided = (step: Omit<Step, 'after' | 'key' | 'field'>, repository?: Repository): Finding[] => {
    const decision = decideSecond(cluster, present, repository);
    return [decision.accepted ? withOutcome({ key: 'repository:second', field, ...step }, state, decision.events) : refusedAt(field, decision.refusal)];
  };
  if (wanted === 'off') return before ? decided({ summary: 'Copy no more backups.', call: { route: `DELETE ${ROUTE}/second-repository`, body: {} } }) : [];
  const change = changeOfPlace(field, wanted, before?.location.kind === wanted.kind ? before : undefined, cluster);
  if (change === undefined || !('location' in change)) return change === undefined ? [] : [change];
  const { location, login, body, secrets } = change;
  const step = { ...inWords('Copy all backups', location, wanted.login), call: { route: `PUT ${ROUTE}/second-repository`, body }, secrets };
  return decided(step, { id: secondAt(present, location)?.id ?? 'new-second', location, ...loginTraitsOf(login) });
};

interface PlaceChange {
  readonly location: RepositoryLocation;
  /** Only says which fields it has, and its traits. */
  readonly login: RepositoryLogin;
  readonly body: RouteCall['body'];
  readonly secrets: NonNullable<Step['secrets']>;
}

/** Undefined if the repository is as wanted. `folder` is the address if there is no other. */
const changeOfPlace = (
  field: string,
  wanted: WantedRepository,
  before: Repository | undefined,
  cluster: ClusterState['cluster'],
  { folder, isForced = false }: { readonly folder?: string | undefined; readonly isForced?: boolean } = {},
): PlaceChange | Finding | undefined => {
  const { every: _, at: __, login = {}, ...given } = wanted as WantedRepository & Pick<RepositoryLocation, 'kind'>;
  const { kind } = given;
  const isKept = given.url === undefined || given.url === before?.location.url;
  const isSame = Object.entries(defined(given)).every(([name, value]) => before?.location[name as keyof RepositoryLocation] === value);
  const machineRole = login['machineRole'] === true;
  const wasConfined = isKept && before?.hasConfinedNodes === true;
  const confineNodes = (login['confineNodes'] ?? (login['nodeAccessKeyId'] !== undefined || wasConfined)) === true;
  const hasSameTraits = machineRole === (before?.hasMachineRole === true) && confineNodes === wasConfined;
  if (isSame && !isForced && (wanted.login === undefined || hasSameTraits)) return undefined;

  const url = given.url ?? before?.location.url ?? folder;
  if (url === undefined) return wrong(`${field}.url`, 'no-url', `Specify where the ${kind} repository is: url is missing.`);
  const location = { ...(isKept && before?.location), ...defined(given), url };
  const cause = cluster.cloud && whyUnusableOnCloud(location, { machineRole });
  if (cause !== undefined) return wrong(`${field}.url`, 'repository-refused', cause);
  const needed = kind === 's3' ? (machineRole ? [] : ['accessKeyId', 'secretAccessKey']) : url.startsWith('ssh:') ? ['sshPrivateKey'] : [];
  if (needed.some((name) => login[name] === undefined)) {
    return wrong(`${field}.login`, 'login-required', `The repository ${url} is new or differs, so its login is needed: give ${needed.join(' and ')}.`);
  }
  const entries = Object.entries(login);
  const secrets = entries.flatMap(([name, source]) => (typeof source === 'object' ? [{ field: `login.${name}`, ...source }] : []));
  const body = { ...location, ...(entries.length > 0 && { login: Object.fromEntries(entries.filter(([, value]) => typeof value !== 'object')) }) };
  return { location, login: { ...login, ...(confineNodes && { confineNodes }) }, body, secrets };
};

/** The fields of a login that say where it is used. No other value is shown. */
const SHOWN_OF_LOGIN: readonly string[] = ['roleArn', 'stsEndpoint', 'metadataEndpoint'];

/** Tells a reviewer who gets the data, and which secrets are read for it. */
const inWords = (verb: string, { url, endpoint }: RepositoryLocation, login: WantedRepository['login'] = {}): Pick<Step, 'summary' | 'warnings'> => {
  const parts = Object.entries(login).flatMap(([name, value]) => {
    if (typeof value === 'object') return [`${name} from the ${value.env === undefined ? `file ${value.file}` : `variable ${value.env}`}`];
    if (name === 'confineNodes') return [value === true ? 'confined nodes' : 'unconfined nodes'];
    if (name === 'machineRole') return value === true ? ['the machines’ own role'] : [];
    return SHOWN_OF_LOGIN.includes(name) ? [`${name} ${String(value)}`] : [];
  });
  return {
    summary: `${verb} to ${url}${endpoint === undefined ? '' : ` at ${endpoint}`}.`,
    warnings: parts.length === 0 ? [] : [`The login for ${endpoint ?? url} has ${parts.join(', ')}.`],
  };
};

/** The schedule that a repository gets when it is configured. A folder that takes the place of the default has one even at support level 1. */
export const scheduleOfNew = (
  cluster: ClusterState['cluster'],
  state: ClusterBackups,
  kind: RepositoryLocation['kind'],
): Pick<Repository, 'schedule' | 'keepsDays'> => {
  const before = currentRepository(state, kind);
  const hasNoSnapshots = keepsNothing(cluster, state, { location: { kind, url: '' } });
  const hasDefault = isDefaultPending(cluster, state) || state.repositories.some(({ defaultOf, isRetired }) => defaultOf && !isRetired);
  const keepsDays = keepsNothing(cluster, {}, { location: { kind, url: '' } }) && (before?.keepsDays ?? hasDefault);
  return hasNoSnapshots && !keepsDays ? {} : { schedule: before?.schedule ?? DEFAULT_SCHEDULE, ...(keepsDays && { keepsDays }) };
};

const scheduleInWords = (everyMs: number, at: string): string => (everyMs === 0 ? 'off' : `every ${writeDuration(everyMs)} at ${at} UTC`);

const schedule = (field: string, wanted: WantedRepository, repository: Repository, state: ClusterState): Finding[] => {
  if (wanted.every === undefined && wanted.at === undefined) return [];
  const { schedule: present, ...unscheduled } = repository;
  const { every: everyMs = (present ?? DEFAULT_SCHEDULE).everyMs, at = timeOfDay((present ?? DEFAULT_SCHEDULE).offsetMs) } = wanted;
  if (present === undefined ? everyMs === 0 : everyMs === present.everyMs && at === timeOfDay(present.offsetMs)) return [];
  const [isOff, { kind }] = [everyMs === 0, repository.location];
  const step = {
    key: `schedule:${wanted.kind}`,
    field: `${field}.${wanted.every === undefined ? 'at' : 'every'}`,
    summary: isOff
      ? `End the schedule of the ${wanted.kind} repository.`
      : `Back up to the ${wanted.kind} repository every ${writeDuration(everyMs)}, at ${at} UTC.`,
    changes: [{ name: 'schedule', from: present ? scheduleInWords(present.everyMs, timeOfDay(present.offsetMs)) : 'off', to: scheduleInWords(everyMs, at) }],
    call: { route: `PUT ${ROUTE}/backup-schedule`, body: { kind, everyMs, ...(!isOff && { at }) } },
  };
  return [recording(step, state, isOff ? unscheduled : { ...unscheduled, schedule: { everyMs, offsetMs: Date.parse(`1970-01-01T${at}:00Z`) } }, true)];
};
