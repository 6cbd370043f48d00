import { existsSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ownerOfHome, refuseWhileRecovering } from '@holdfast/infra/configuration';
import { InvalidArgumentError, Option } from 'commander';
import { insist, type CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { changeContexts, readContexts } from '../login/contexts-file.js';
import { escapeLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';
import { becomeOwnerOfHome } from '../stack/home-owner.js';
import { destroyMachines, giveHostsBack, stopMachines } from '../stack/machines.js';
import { PART_NAMES, readFrom, tailLog, type PartStatus } from '../stack/part.js';
import { hasLostSupervisor, isService, isShutdown } from '../stack/service.js';
import { Stack, withoutPassword } from '../stack/stack.js';
import { listBilled, refuseWhileBilled } from './cloud-holdings.js';
import { warnOfUnwatched } from './down-warning.js';
import { hasOnlyMembers } from './only-members.js';
import { isOwnTokenFile } from './token-file.js';

export const downCommand: Leaf<{ clusters?: boolean }> = {
  usage: 'down',
  summary: 'Stop Holdfast; clusters keep running unless --clusters is given',
  examples: ['./holdfast down', './holdfast down --clusters'],
  options: [new Option('--clusters', 'also stop the clusters’ machines, except over SSH and on clouds; `up` starts them again, with their data')],
  run: async (context, _args, options) => {
    const stack = new Stack(context.env, context.repository, context.say);
    if (options.clusters === true) refuseWhileRecovering(stack.places.home);
    if (hasLostSupervisor(stack.places)) return;
    await warnOfUnwatched(context, stack);
    await stack.stop();
    // Otherwise the databases would be killed with the computer, and recover for minutes at the next boot.
    if (options.clusters === true || (await isShutdown(stack.places))) {
      becomeOwnerOfHome(stack.places);
      const machines = await stopMachines(stack.places);
      context.say(`${machines} cluster machines stopped`);
    }
    context.document({ parts: await stack.status() });
    context.print('Next: ./holdfast up\n');
  },
};

/** What the parts keep in the home. Only these are removed, so that a home that holds other things keeps them. */
const STATE = ['event-store', 'temporal', 'keys', 'authorities', 'log', 'run', 'local', 'backups', 'repositories', 'admin-token', 'worker-host', 'installation', 'backup-schedule.json', 'audit'];

export const resetCommand: Leaf<{ leaveClouds?: boolean; listBilled?: boolean }> = {
  usage: 'reset',
  summary: 'Stop everything and remove all state, clusters and their data included; installed programs are kept',
  examples: ['./holdfast reset --yes'],
  options: [
    new Option('--leave-clouds', 'reset although clusters have cloud machines, which stay and are billed'),
    new Option('--list-billed', 'only list the clusters that have cloud machines').hideHelp(),
  ],
  run: async (context, _args, { leaveClouds = false, listBilled: onlyLists }) => {
    const stack = new Stack(context.env, context.repository, context.say);
    const { home, configuration } = stack.places;
    refuseWhileRecovering(home);
    if (onlyLists === true) {
      becomeOwnerOfHome(stack.places);
      return listBilled(context, stack);
    }
    await insist(
      context,
      `All clusters of ${home} and their data will be permanently deleted, as will the backups in that folder. ` +
        `Other backups will be readable only with a recovery file.`,
    );
    if (!leaveClouds) await refuseWhileBilled(context, stack);
    // First, since root may continue as the home's owner, who cannot read root's contexts.
    leaveCurrentContext(context);
    const isOwn = ownerOfHome(home) === undefined;
    const tokenFiles = isOwnTokenFile(configuration) ? [configuration.tokenFile] : [];
    const hosts = await (isOwn ? giveBack(context, stack) : giveBackAsOwner(context, stack, leaveClouds));
    if (isOwn) await stack.stop();
    const machines = await destroyMachines(stack.places);
    const removed = [...STATE.map((name) => join(home, name)), ...machineFoldersIn(configuration.machinesDirectory), ...tokenFiles]
      .map((path) => resolve(path))
      .filter((path, index, all) => all.indexOf(path) === index && existsSync(path));
    for (const path of removed) rmSync(path, { recursive: true, force: true });
    // A service starts the parts again as its own user, who may not be able to make the folder.
    if (isOwn && !isService(stack.places) && existsSync(home) && readdirSync(home).length === 0) rmSync(home, { recursive: true });
    context.document({ home, machines: machines + hosts, removed });
    context.print(`Removed ${machines + hosts} cluster machines and the state in ${home}.\nNext: ./holdfast up\n`);
  },
};

/** HOLDFAST_MACHINES may name a folder that holds other things too. */
const machineFoldersIn = (directory: string): string[] => {
  const own = ['machines', 'quarantine'];
  return existsSync(directory) && readdirSync(directory).every((name) => own.includes(name)) ? [directory] : own.map((name) => join(directory, name));
};

/** Without the installation's token, commands that were meant for it would go to the current context's server. */
const leaveCurrentContext = (context: CliContext): void => {
  const { current } = readContexts(context.env);
  if (current === undefined) return;
  changeContexts(context.env, ({ contexts }) => ({ contexts }));
  context.say(escapeLine(`Context ${current} is no longer the current one. To use it again: ./holdfast context use ${current}`));
};

/** For root in another user's home. Only root can stop the service, so that comes first; the event store is then started again without it. */
const giveBackAsOwner = async (context: CliContext, stack: Stack, leavesClouds: boolean): Promise<number> => {
  const { home, configuration } = stack.places;
  const store = stack.part('event-store');
  const wasRunning = (await store?.status())?.state === 'running';
  await stack.stop();
  if (!resolve(configuration.tokenFile).startsWith(`${home}/`) && isOwnTokenFile(configuration)) rmSync(configuration.tokenFile, { force: true });
  becomeOwnerOfHome(stack.places);
  try {
    if (wasRunning) await store?.start();
    // Again, since the owner may have been unable to run this program.
    if (!leavesClouds) await refuseWhileBilled(context, stack);
    return await giveBack(context, stack);
  } finally {
    await store?.stop();
  }
};

/** Releases the SSH hosts while the facts and keys still exist, and returns how many were released. Stops the worker first, so that it claims no more. */
const giveBack = async (context: CliContext, stack: Stack): Promise<number> => {
  const store = (await stack.status()).find(({ name }) => name === 'event-store');
  if (store?.state !== 'running' && store?.state !== 'elsewhere') {
    context.say('SSH hosts were not released, because the event store is not running. To release them: ./holdfast up, then reset again.');
    return 0;
  }
  await stack.stopPart('worker');
  const { given, kept } = await giveHostsBack(stack.places);
  for (const { address, machineId, reason } of kept) context.say(`${address} still holds machine ${machineId}: ${reason}`);
  return given;
};

export const statusCommand: Leaf<{ exitStatus?: boolean }> = {
  usage: 'status',
  summary: 'List the services with their state, process and address',
  examples: ['./holdfast status', './holdfast status --json', './holdfast status --exit-status && echo all running'],
  options: [new Option('--exit-status', 'exit with 1 unless every service is running')],
  run: async (context, _args, options) => {
    const stack = new Stack(context.env, context.repository);
    const { eventStoreUrl, databaseUrl } = stack.places.configuration;
    // The part `event-store` is Holdfast's database, which need not hold the facts.
    const facts = eventStoreUrl === databaseUrl ? [] : [{ name: 'facts', state: 'elsewhere', address: withoutPassword(eventStoreUrl) } as const];
    const parts: Listed[] = [...facts, ...(await stack.status())];
    context.rows<Listed>(
      parts,
      [
        { header: 'name', cell: (part) => part.name },
        { header: 'state', cell: (part) => part.state, paint: (text, part) => context.paint(isUp(part) ? 'green' : 'red', text) },
        { header: 'pid', cell: (part) => part.pid },
        { header: 'address', cell: (part) => part.address },
        { header: 'died', cell: ({ restarts }) => (restarts === undefined ? undefined : `${restarts.count > 1 ? `${restarts.count} times in a row, last ` : ''}at ${restarts.diedAt}`) },
      ],
      { home: stack.places.home, parts },
    );
    const elsewhere = hintAtMembers(context, stack.places.home);
    if (elsewhere !== undefined) context.say(elsewhere);
    else if (context.atTerminal && !parts.every(isUp)) context.say(parts.some(({ state }) => state === 'crash-loop') ? 'Next: ./holdfast doctor' : 'Next: ./holdfast up');
    return options.exitStatus === true && !parts.every(isUp) ? EXIT.failed : EXIT.ok;
  },
};

const hintAtMembers = ({ env }: CliContext, home: string): string | undefined =>
  hasOnlyMembers(env, home)
    ? "This shows only this computer's services. For Holdfast on three servers: ./holdfast control-plane members"
    : undefined;

type Listed = Omit<PartStatus, 'name'> & { readonly name: string };

const isUp = (part: Listed): boolean => part.state === 'running' || part.state === 'elsewhere';

const LOGS = [...PART_NAMES, 'supervisor'] as const;
const FOLLOW_MS = 300;
const LINES_DEFAULT = 100;

const lineCount = (text: string): number => {
  const count = Number(text);
  if (!Number.isInteger(count) || count < 0) throw new InvalidArgumentError('Expected a whole number.');
  return count;
};

export const logsCommand: Leaf<{ follow?: boolean; lines: number }> = {
  usage: 'logs [part]',
  summary: `Show the logs of one service (${LOGS.join(', ')}) or of all`,
  examples: ['./holdfast logs api', './holdfast logs worker --follow', './holdfast logs --lines 20'],
  options: [
    new Option('-f, --follow', 'keep printing new lines'),
    new Option('--lines <count>', 'number of most recent lines').default(LINES_DEFAULT).argParser(lineCount),
  ],
  run: async (context, [part], options) => {
    const parts = part === undefined ? LOGS : [logNamed(part)];
    const { home } = new Stack(context.env, context.repository).places;
    const elsewhere = hintAtMembers(context, home);
    if (elsewhere !== undefined) context.say(elsewhere);
    const logs = parts.map((name) => ({ name, file: join(home, 'log', `${name}.log`) }));
    const offsets = new Map(logs.map(({ file }) => [file, existsSync(file) ? statSync(file).size : 0]));
    for (const { name, file } of logs) printLines(context, name, tailLog(file, options.lines), parts.length > 1);
    while (options.follow === true) {
      await delay(FOLLOW_MS);
      for (const { name, file } of logs) if (existsSync(file)) follow(context, name, file, offsets, parts.length > 1);
    }
  },
};

type LogName = (typeof LOGS)[number];

const logNamed = (text: string): LogName => {
  const log = LOGS.find((name) => name === text);
  if (log !== undefined) return log;
  throw new CliFailure(EXIT.refused, { title: 'No such service', code: 'unknown-part', detail: `There is no service ${text}. Services: ${LOGS.join(', ')}.` });
};

/** Prints complete lines only. A partial line is left for the next poll. */
const follow = (context: CliContext, name: LogName, file: string, offsets: Map<string, number>, prefixed: boolean): void => {
  const { text, offset } = readFrom(file, offsets.get(file) ?? 0);
  const end = text.lastIndexOf('\n') + 1;
  offsets.set(file, offset - Buffer.byteLength(text.slice(end)));
  if (end > 0) printLines(context, name, text.slice(0, end - 1).split('\n'), prefixed);
};

const printLines = (context: CliContext, part: LogName, lines: readonly string[], prefixed: boolean): void => {
  for (const line of lines) {
    context.documentLine({ part, line });
    context.print(`${prefixed ? `${part.padEnd(11)} | ` : ''}${escapeLine(line)}\n`);
  }
};
