import { InvalidArgumentError, Option } from 'commander';
import type { components } from '@holdfast/client';
import type { Tier } from '@holdfast/domain';
import { POLICY_MAX } from '@holdfast/domain/grammar';
import { HoldfastApi } from '../client/holdfast-api.js';
import { insist, type CliContext } from '../context.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';

type Schemas = components['schemas'];
type Counts = Omit<Schemas['BackupRetentionPlanBody'], 'preset'>;

const countOption = (name: string, description: string): Option =>
  new Option(`--${name} <count>`, description).argParser((text) => {
    if (!/^\s*\d{1,9}\s*$/.test(text)) throw new InvalidArgumentError('Expected a whole number, such as 12.');
    return Number(text);
  });

export const retention: Leaf<Counts & { preset?: true; planOnly?: true; reason?: string }> = {
  usage: 'retention <cluster>',
  summary: 'Show or set how long scheduled backups are kept',
  examples: [
    './holdfast backups retention shop --days 14 --weekly 8 --monthly 12 --yearly 10',
    './holdfast backups retention shop --yearly 3 --plan-only',
    './holdfast backups retention shop --preset',
  ],
  options: [
    countOption('days', `keep every backup and the log for so many days (1 to ${POLICY_MAX.days}); options that are left out stay as they are`),
    ...Object.entries({ daily: 'days', weekly: 'weeks', monthly: 'months', yearly: 'years' }).map(([tier, periods]) =>
      countOption(tier, `also keep one backup, the first, from each of the last <count> ${periods}, without log (0 to ${POLICY_MAX[tier as Tier]})`),
    ),
    new Option('--preset', 'let the support level decide again'),
    new Option('--plan-only', 'show what would be deleted, and change nothing'),
    reasonOption(),
  ],
  run: async (context, [cluster = ''], { days, daily, weekly, monthly, yearly, preset, planOnly, reason }) => {
    const [api, path] = [new HoldfastApi(context), `/v1/clusters/${encodeURIComponent(cluster)}`];
    const wish = { days, daily, weekly, monthly, yearly, preset };
    if (Object.values(wish).every((value) => value === undefined))
      return show(context, await api.GET('/v1/clusters/{cluster}/backups', { params: { path: { cluster } } }));
    const plan = await api.send<Schemas['BackupRetentionPlan']>('POST', `${path}/backup-retention/plan`, wish);
    const lines = [
      ...plan.deletes.map(({ id, at }) => `Deletes       ${id} of ${at}`),
      ...plan.deletesSooner.map(({ id, at }) => `Deletes       ${id} of ${at}, not at once, but sooner than before`),
      ...plan.deletesLogAfter.map(({ id, at }) => `Deletes       the log after ${id} of ${at}`),
      ...plan.warnings.map((warning) => `Warning       ${warning}`),
    ];
    context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));
    if (planOnly) {
      context.document(plan);
      return context.print(`Would keep    ${wordsOf(plan.retention)}${plan.losing.length === 0 ? '; nothing is deleted' : ''}\n`);
    }
    if (plan.losing.length > 0) await insist(context, `This deletes backups of ${cluster}, or the log after them, for good: ${plan.losing.join(', ')}.`);
    return show(context, await api.send('PUT', `${path}/backup-retention`, { ...wish, losing: plan.losing, reason }));
  },
};

const wordsOf = ({ words, isPreset }: Schemas['BackupRetention']): string => `${words}${isPreset ? ' (the preset of its support level)' : ''}`;

const show = (context: CliContext, view: Schemas['Backups']): void => {
  context.document(view);
  context.print(`Keeps         ${wordsOf(view.retention)}\n`);
};

const backupOption = (): Option => new Option('--backup <backup>', 'its id').makeOptionMandatory();

const setHold = async (context: CliContext, method: 'PUT' | 'DELETE', cluster: string, backup: string, reason: string | undefined): Promise<void> => {
  const path = `/v1/clusters/${encodeURIComponent(cluster)}/backups/${encodeURIComponent(backup)}/hold`;
  context.document(await new HoldfastApi(context).send(method, path, { reason }));
};

export const hold: Leaf<{ backup: string; reason?: string }> = {
  usage: 'hold <cluster>',
  summary: 'Keep a backup until its hold is released, even if the cluster is deleted',
  examples: ['./holdfast backups hold shop --backup b-6f2b8f8e7a11 --reason "audit 2027"'],
  options: [backupOption(), reasonOption()],
  run: async (context, [cluster = ''], { backup, reason }) => {
    await setHold(context, 'PUT', cluster, backup, reason);
    context.print(`Backup ${backup} is on hold. To end that: ./holdfast backups release-hold ${cluster} --backup ${backup}\n`);
  },
};

export const releaseHold: Leaf<{ backup: string; reason?: string }> = {
  usage: 'release-hold <cluster>',
  summary: 'Release the hold on a backup, which is deleted unless the retention keeps it',
  examples: ['./holdfast backups release-hold shop --backup b-6f2b8f8e7a11'],
  options: [backupOption(), reasonOption()],
  run: async (context, [cluster = ''], { backup, reason }) => {
    await insist(context, `Backup ${backup} is deleted at once unless the retention keeps it.`);
    await setHold(context, 'DELETE', cluster, backup, reason);
    context.print(`The hold on backup ${backup} is released.\n`);
  },
};
