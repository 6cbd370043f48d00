import { InvalidArgumentError, Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { cleanName, DRILL_KINDS, splitList } from '@holdfast/domain/grammar';
import { millisecondsOf, numberOf } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine, showDuration, showTime } from '../output/format.js';

type Schedule = components['schemas']['Schedule'];
type Reasoned = { readonly reason?: string };

/** For `clusters show`. */
export const scheduleLines = ({ window, clonedFrom, deleteAt }: Omit<Schedule, 'items'>, { atTerminal }: CliContext): string[] => [
  ...(clonedFrom === undefined
    ? []
    : [`Clone of      ${clonedFrom.name}, ${deleteAt === undefined ? 'kept' : `to be deleted at ${showTime(deleteAt, atTerminal)}`}`]),
  ...(window === undefined
    ? []
    : [
        `Window        ${window.day} ${window.time} ${window.timeZone} for ${showDuration(window.lengthMs)}; automatic updates: ${window.autoUpdate}`,
        `Next window   ${showTime(window.startsAt, atTerminal)}; waiting operations: ${window.waiting}`,
        ...(window.nextRebootAt === undefined
          ? []
          : [`Next reboot   ${showTime(window.nextRebootAt, atTerminal)}; reboots: ${window.autoReboot}; weeks between them: ${window.rebootWeeks}`]),
        ...(window.nextDrillAt === undefined
          ? []
          : [`Next drill    ${showTime(window.nextDrillAt, atTerminal)}; drills: ${window.drills.join(', ')}; weeks between them: ${window.drillWeeks}`]),
      ]),
];

const printLines = (context: CliContext, schedule: Schedule): void => {
  for (const line of scheduleLines(schedule, context)) context.print(`${escapeLine(line)}\n`);
};

const pathOf = (cluster: string, rest: string): string => `/v1/clusters/${encodeURIComponent(cluster)}/${rest}`;

const showWindow: Leaf<object> = {
  usage: 'show <cluster>',
  summary: "Show a cluster's maintenance window and its scheduled operations",
  examples: ['./holdfast clusters window show shop', './holdfast clusters window show shop --json'],
  run: async (context, [cluster = '']) => {
    const schedule = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/schedule', { params: { path: { cluster } } });
    if (schedule.window === undefined) context.say(`${escapeLine(cluster)} has no maintenance window. To set one: ./holdfast clusters window set --help`);
    printLines(context, schedule);
    context.rows(
      schedule.items,
      [
        { header: 'operation', cell: (row) => row.id },
        { header: 'state', cell: (row) => row.state },
        { header: 'at', cell: (row) => showTime(row.startsAt ?? row.changedAt, context.atTerminal) },
        { header: 'node', cell: (row) => row.node },
        { header: 'by', cell: (row) => row.actor },
        { header: 'why', cell: (row) => row.cause ?? row.reason },
      ],
      schedule,
      'No operations are scheduled. To schedule one, add --in-window to its command.',
    );
  },
};

type WindowTexts = Record<'day' | 'time' | 'timeZone' | 'autoUpdate' | 'autoReboot', string>;
type WindowOptions = Partial<WindowTexts & Record<'length' | 'rebootWeeks' | 'drillWeeks', number> & { readonly drills: string[] }>;

const drillsIn = (text: string): string[] => {
  const drills = cleanName(text) === 'off' ? [] : splitList(text).map(cleanName);
  if (drills.every((drill) => DRILL_KINDS.some((kind) => kind === drill))) return drills;
  throw new InvalidArgumentError(`Expected any of ${DRILL_KINDS.join(', ')}, or off.`);
};

const setWindow: Leaf<Reasoned & WindowOptions> = {
  usage: 'set <cluster>',
  summary: 'Set the weekly maintenance window; omitted options are unchanged',
  examples: [
    './holdfast clusters window set shop --day sunday --time 03:00 --time-zone Europe/Berlin',
    './holdfast clusters window set shop --auto-update on',
    './holdfast clusters window set shop --auto-reboot on --reboot-weeks 4',
    './holdfast clusters window set shop --drills switchover,restore --drill-weeks 4',
  ],
  options: [
    new Option('--day <day>', 'the day of the week, such as sunday'),
    new Option('--time <hh:mm>', 'when it opens, in its time zone'),
    new Option('--time-zone <zone>', 'an IANA name, such as Europe/Berlin (default: UTC)'),
    new Option('--length <duration>', 'for how long operations may start, 15m to 24h (default: 2h)').argParser(millisecondsOf),
    new Option('--auto-update <when>', 'install pending updates in each window (default: off)').choices(['off', 'on', 'with-downtime']),
    new Option('--auto-reboot <when>', 'reboot all nodes in turn, again and again (default: off)').choices(['off', 'on', 'with-downtime']),
    new Option('--reboot-weeks <count>', 'the weeks between two such reboots, 1 to 52 (default: 1)').argParser(numberOf),
    new Option('--drills <list>', 'the drills that recur: any of switchover,failover,restore, or off (default: off)').argParser(drillsIn),
    new Option('--drill-weeks <count>', 'the weeks between two drills of one kind, 1 to 52 (default: 4)').argParser(numberOf),
    reasonOption(),
  ],
  run: async (context, [cluster = ''], { day, time, timeZone, length: lengthMs, autoUpdate, autoReboot, rebootWeeks, drills, drillWeeks, reason }) => {
    const body = { day, time, timeZone, lengthMs, autoUpdate, autoReboot, rebootWeeks, drills, drillWeeks, reason };
    const schedule = await new HoldfastApi(context).send<Schedule>('PUT', pathOf(cluster, 'window'), body);
    context.document(schedule);
    printLines(context, schedule);
  },
};

const removeWindow: Leaf<Reasoned> = {
  usage: 'remove <cluster>',
  summary: 'Remove the maintenance window, which ends automatic updates, reboots and drills',
  examples: ['./holdfast clusters window remove shop'],
  options: [reasonOption()],
  run: async (context, [cluster = ''], { reason }) => {
    const api = new HoldfastApi(context);
    context.document(await api.DELETE('/v1/clusters/{cluster}/window', { params: { path: { cluster }, query: { reason } } }));
    context.print(`${cluster} has no maintenance window.\n`);
  },
};

const cancelScheduled: Leaf<Reasoned> = {
  usage: 'cancel <cluster> <operation>',
  summary: 'Cancel a scheduled operation that has not started',
  examples: ['./holdfast clusters window cancel shop reboot-node.shop.9b0e6f2b8f8e7a11'],
  options: [reasonOption()],
  run: async (context, [cluster = '', operation = ''], { reason }) => {
    context.document(await new HoldfastApi(context).send('POST', pathOf(cluster, `schedule/${encodeURIComponent(operation)}/cancel`), { reason }));
    context.print(`${operation} will not start.\n`);
  },
};

const deleteAfter: Leaf<Reasoned> = {
  usage: 'delete-after <cluster> <duration>',
  summary: 'Set how long from now a clone is deleted, or never',
  examples: ['./holdfast clusters delete-after shop-test 5d', './holdfast clusters delete-after shop-test never'],
  options: [reasonOption()],
  run: async (context, [cluster = '', period = ''], { reason }) => {
    const api = new HoldfastApi(context);
    const schedule = /^(?:never|off)$/i.test(period)
      ? await api.DELETE('/v1/clusters/{cluster}/expiry', { params: { path: { cluster }, query: { reason } } })
      : await api.send<Schedule>('PUT', pathOf(cluster, 'expiry'), { deleteAfterMs: period, reason });
    context.document(schedule);
    printLines(context, schedule);
  },
};

export const addScheduleCommands = (clusters: Command, running: Running): void => {
  const summary = 'The weekly maintenance window: show, set, remove, cancel';
  const group = clusters.command('window').summary(summary).description(`${summary}.`);
  addLeaf(group, running, showWindow);
  addLeaf(group, running, setWindow);
  addLeaf(group, running, removeWindow);
  addLeaf(group, running, cancelScheduled);
  addLeaf(clusters, running, deleteAfter);
};
