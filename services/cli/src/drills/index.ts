import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { pastTime } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine, showDuration, showTime } from '../output/format.js';

type Report = components['schemas']['AvailabilityReport'];
type Events = Report['outages'][number]['events'];

export const addDrillCommands = async (program: Command, running: Running, verb?: string): Promise<void> => {
  await addWithOperations(program.command('drills'), running, verb, [showReport]);
};

const showReport: Leaf<{ readonly since?: string; readonly until?: string }> = {
  usage: 'report <cluster>',
  summary: 'Report when writes were unavailable in a period, and its restores and drills, each with its events',
  examples: ['./holdfast drills report shop', './holdfast drills report shop --since 2026-10-01 --until 2027-01-01 --json'],
  options: [
    new Option('--since <time>', 'start time, or how long ago, such as 90d (default: 30 days before the end)').argParser(pastTime),
    new Option('--until <time>', 'end time (exclusive; default: now)').argParser(pastTime),
  ],
  run: async (context, [cluster = ''], { since, until }) => {
    const report = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/availability', { params: { path: { cluster }, query: { since, until } } });
    context.document(report);
    const lines = [...summaryLines(report, context), ...detailLines(report, context)];
    context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));
  },
};

const summaryLines = (report: Report, { atTerminal }: CliContext): string[] => {
  const { cluster, since, until, availability, plannedMs, unplannedMs, unknownMs, provenRestores, failedRestores } = report;
  if (!report.wasDeployed) return [`Cluster ${cluster.name} was not deployed in this period.`];
  return [
    `Cluster       ${cluster.name} (${cluster.id})`,
    `Period        ${showTime(since, atTerminal)} to ${showTime(until, atTerminal)}`,
    // Rounded down, so that a period with an outage never shows 100 %.
    `Writable      ${availability === undefined ? 'unknown' : `${(Math.floor(availability * 1e6) / 1e4).toFixed(4)} %`}`,
    `Unavailable   ${showDuration(unplannedMs)} unplanned, ${showDuration(plannedMs)} planned`,
    ...(unknownMs > 0 ? [`Unknown       ${showDuration(unknownMs)}, which these figures leave out`] : []),
    `Restores      ${provenRestores} proven, ${failedRestores} failed`,
    ...(report.isTruncated ? ['Only the newest rows are listed. For the others, choose an earlier --until.'] : []),
  ];
};

const detailLines = ({ unknown, outages, restores, drills }: Report, { atTerminal }: CliContext): string[] => {
  const entry = (at: string, durationMs: number | undefined, text: string, events: Events): string[] => [
    `  ${showTime(at, atTerminal)}  ${(durationMs === undefined ? '-' : showDuration(durationMs)).padStart(10)}  ${text}`,
    ...events.map(({ type, stream, version }) => `      ${type}, version ${version} of ${stream}`),
  ];
  const sections = {
    Unknown: unknown.flatMap(({ from, durationMs, events }) =>
      entry(from, durationMs, 'Holdfast was recovered from a backup, and lost the later events.', events),
    ),
    'Writes were unavailable': outages.flatMap(({ from, durationMs, isPlanned, cause, events }) =>
      entry(from, durationMs, `${isPlanned ? 'planned' : 'unplanned'}: ${cause}`, events),
    ),
    Restores: restores.flatMap(({ at, durationMs, outcome, backupId, fromSecond, events }) =>
      entry(at, durationMs, `${outcome}: ${backupId}${fromSecond ? ', from the second repository' : ''}`, events),
    ),
    Drills: drills.flatMap(({ at, durationMs, drill, outcome, isDirect, problem, events }) =>
      entry(at, durationMs, `${drill} ${outcome}${isDirect ? ', measured at the primary' : ''}${problem === undefined ? '' : `: ${problem}`}`, events),
    ),
  };
  return Object.entries(sections).flatMap(([title, lines]) => (lines.length === 0 ? [] : ['', title, ...lines]));
};
