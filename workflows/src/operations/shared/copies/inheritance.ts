// How a restored, cloned or undeleted cluster gets what its source had besides rows. `BELONGINGS` says what that is.
import {
  inheritanceOf,
  isCloudProvider,
  PARAMETER_NAME,
  pausesJobs,
  readParameter,
  transferWarnings,
  type Backup,
  type BackupSubject,
  type DeployClusterInput,
  type DrillKind,
  type Fault,
  type Inheritance,
  type NewClusterTransfer,
  type RestoreSource,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { RunbookGiven } from '../../../lib/operation.js';

const OLD_MANIFEST =
  'These backups were imported from an earlier release, and lack the cluster’s parameters, pool, window and settings: set them again. ' +
  'If it had change data capture, enable that with the same publications; disabling it then removes them.';
const NO_SECRETS = 'Imported backups lack the passwords that Holdfast kept. Its logins get new ones, and the cluster a new CA.';

/** @param backup absent if it is chosen or taken when the operation runs */
export const withInheritance = (transfer: NewClusterTransfer, subject: BackupSubject, input: DeployClusterInput, backup?: Backup): DeployClusterInput => {
  const { cluster, backups, now } = subject;
  const [spec, source] = [specOf(cluster.engine), input.source as RestoreSource];
  const inherited = inheritanceOf(transfer, cluster, now);
  const { diskLimitBytes, ...offCloud } = { ...inherited.settings };
  const losesLimit = Boolean(diskLimitBytes) && !isCloudProvider(input.provider);
  const lacking = Object.entries({ ...cluster.parameters }).filter(([name, value]) => value !== null && source.parameters?.[name] === undefined);
  const { refused = [], ...checked } = backups.isImported && source.parameters ? checkImported(input) : {};
  const { window } = inherited;
  const unfit = window?.drills?.filter((drill) => !canDrill(input, drill)) ?? [];
  const fitted = window && unfit.length > 0 && { window: { ...window, drills: window.drills?.filter((drill) => canDrill(input, drill)) } };
  const warnings = [
    ...transferWarnings(spec, transfer, source.locksUsers ? { ...cluster, userPasswords: [] } : cluster, {
      target: input.name,
      ...(backup && { parts: backup.parts }),
    }).map((text) => (text === spec.traits.contents.accounts[transfer].says ? ofUsers(text, input, transfer) : text)),
    ...(losesLimit ? [`Disks do not grow automatically on ${input.provider}.`] : []),
    ...(unfit.length > 0 ? [`It lacks the nodes or backups for these recurring drills, so they are left out: ${unfit.join(', ')}.`] : []),
    ...(lacking.length > 0 ? [`Version ${input.version} lacks these parameters, so they are left out: ${lacking.map(([name]) => name).join(', ')}.`] : []),
    ...(refused.length > 0 ? [`Holdfast does not accept these imported parameters or their values, so they are left out: ${refused.join(', ')}.`] : []),
    ...(backups.isImported && cluster.settingsChanged === undefined ? [OLD_MANIFEST] : []),
    ...(backups.isImported ? [NO_SECRETS] : []),
  ];
  const { supportLevel = input.supportLevel, alternativeNames: _, ...settings } = losesLimit ? offCloud : { ...inherited.settings };
  const jobs = pausesJobs(spec, transfer, cluster) && { withoutJobs: true as const };
  return { ...input, supportLevel, source: { ...source, ...checked, inherited: { ...inherited, ...fitted, settings }, warnings, ...jobs } };
};

/** A drill that the new cluster cannot run would raise an alert in every window. */
const canDrill = ({ nodes, replication, defaultBackups }: DeployClusterInput, drill: DrillKind): boolean =>
  ({ switchover: nodes > 1, failover: nodes > (replication === 'sync' ? 2 : 1), restore: defaultBackups?.outcome !== 'declined' })[drill];

const canLockUsers = ({ engine, version }: DeployClusterInput): boolean => {
  const { locksUsersIn = [] } = specOf(engine).traits;
  return locksUsersIn === 'every-version' || locksUsersIn.includes(version);
};

const ofUsers = (kept: string, input: DeployClusterInput, transfer: NewClusterTransfer): string => {
  if (input.source?.locksUsers) return 'Your own database users keep their rights, but cannot log in to the copy until you give them new passwords.';
  return transfer !== 'undelete' && canLockUsers(input) ? `${kept} With --lock-users, they get none there.` : kept;
};

export const lockingFaults = (input: DeployClusterInput): Fault[] => {
  const detail = `Holdfast cannot lock the users of ${input.engine} ${input.version}. Leave out lockUsers, and change or drop them in the copy.`;
  return input.source?.locksUsers && !canLockUsers(input) ? [{ field: 'lockUsers', code: 'locking-not-built', detail }] : [];
};

/** A manifest's parameters reach configuration files, so they pass the rules that a user's would. A refusal would withhold the data. */
const checkImported = (input: DeployClusterInput): { parameters: Record<string, string>; refused: string[] } => {
  const [parameters, refused] = [{} as Record<string, string>, [] as string[]];
  for (const [name, text] of Object.entries({ ...(input.source as RestoreSource).parameters })) {
    if (text === null) continue;
    const read = readParameter(specOf(input.engine), input, name, text);
    if (PARAMETER_NAME.test(name) && 'value' in read) parameters[name] = read.value;
    else refused.push(JSON.stringify(name));
  }
  return { parameters, refused };
};

const UNUSED = 'It is removed with the cluster.';

/** The last steps before a new cluster is published. */
export const inheritSteps = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>, source: RestoreSource): void => {
  if (source.inherited === undefined) return;
  const { changeCapture } = source.inherited;
  const { traits } = specOf(cluster.engine);
  if (traits.administeredBy === 'holdfast') {
    step('adopt-accounts', {
      title: `Take over the passwords of users, and ${changeCapture ? 'turn on' : 'remove what is left of'} change data capture.`,
      deadline: '15m',
      do: ({ backups }) => backups.adoptAccounts(source, changeCapture),
      noUndo: UNUSED,
    });
  }
  inheritSettings({ cluster, step }, source.inherited);
};

export const inheritSettings = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>, { settings = {}, window, pool }: Inheritance): void => {
  if (pool !== undefined) {
    step('open-pool', {
      title: 'Open a pooled address, as the source has.',
      deadline: '15m',
      do: async ({ backups, machines }) => {
        const told = await backups.inheritPool(pool);
        if (cluster.restricted === true) await machines.enforceAllowlist();
        return told;
      },
      noUndo: UNUSED,
    });
  }
  const facts = [
    ...(Object.keys(settings).length > 0 ? [{ type: 'SettingsChanged' as const, ...settings }] : []),
    ...(window ? [{ type: 'MaintenanceWindowSet' as const, window }] : []),
  ];
  if (facts.length === 0) return;
  const title = `Take over the source’s settings${window ? ' and maintenance window' : ''}.`;
  step('inherit-settings', { title, deadline: '1m', do: ({ record }) => record(...facts), noUndo: UNUSED });
};
