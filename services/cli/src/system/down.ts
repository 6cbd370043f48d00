import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { refuseWhileRecovering } from '@holdfast/infra/configuration';
import { Option } from 'commander';
import { insist } from '../ask.js';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { destroyMachines, giveHostsBack, stopMachines } from '../stack/machines.js';
import { hasLostSupervisor, isService, isShutdown } from '../stack/service.js';
import { Stack } from '../stack/stack.js';

export const downCommand: Leaf<{ clusters?: boolean }> = {
  usage: 'down',
  summary: 'Stop the parts; clusters keep running unless --clusters',
  examples: ['./holdfast down', './holdfast down --clusters'],
  options: [new Option('--clusters', 'stop the machines of clusters too; `up` starts them again, with their data')],
  run: async (context, _args, options) => {
    const stack = new Stack(context.env, context.repository, context.say);
    if (options.clusters === true) refuseWhileRecovering(stack.places.home);
    if (hasLostSupervisor(stack.places)) return;
    await stack.stop();
    // Otherwise the databases would be killed with the computer, and recover for minutes at the next boot.
    if (options.clusters === true || (await isShutdown(stack.places))) {
      const machines = await stopMachines(stack.places);
      context.say(`${machines} machines of clusters stopped`);
    }
    context.document({ parts: await stack.status() });
    context.print('Next: ./holdfast up\n');
  },
};

/** What the parts keep in the home. Only these are removed, so that a home that holds other things keeps them. */
const STATE = ['event-store', 'temporal', 'keys', 'authorities', 'log', 'run', 'local', 'backups', 'repositories', 'admin-token', 'worker-host', 'installation', 'backup-schedule.json'];

export const resetCommand: Leaf<object> = {
  usage: 'reset',
  summary: 'Stop everything and remove all state, clusters and their data included; programs stay',
  examples: ['./holdfast reset --yes'],
  run: async (context) => {
    const stack = new Stack(context.env, context.repository, context.say);
    const { home, configuration } = stack.places;
    refuseWhileRecovering(home);
    await insist(context, `All clusters of ${home} and their data will be removed for good. So will the backups in that folder; others will be readable only with a recovery file.`);
    const hosts = await giveBack(context, stack);
    await stack.stop();
    const machines = await destroyMachines(stack.places);
    const removed = [...STATE.map((name) => join(home, name)), configuration.machinesDirectory, configuration.tokenFile]
      .map((path) => resolve(path))
      .filter((path, index, all) => all.indexOf(path) === index && existsSync(path));
    for (const path of removed) rmSync(path, { recursive: true, force: true });
    // A service starts the parts again as its own user, who may not be able to make the folder.
    if (!isService(stack.places) && existsSync(home) && readdirSync(home).length === 0) rmSync(home, { recursive: true });
    context.document({ home, machines: machines + hosts, removed });
    context.print(`Removed ${machines + hosts} machines of clusters and the state in ${home}.\nNext: ./holdfast up\n`);
  },
};

/** Releases the SSH hosts while the facts and keys still exist, and returns how many were released. Stops the worker first, so that it claims no more. */
const giveBack = async (context: CliContext, stack: Stack): Promise<number> => {
  const store = (await stack.status()).find(({ name }) => name === 'event-store');
  if (store?.state !== 'running' && store?.state !== 'elsewhere') {
    context.say('Servers over SSH were not released, since the event store does not run. To give them back: ./holdfast up, then reset again.');
    return 0;
  }
  await stack.stopPart('worker');
  const { given, kept } = await giveHostsBack(stack.places);
  for (const { address, machineId, reason } of kept) context.say(`${address} keeps machine ${machineId}: ${reason}`);
  return given;
};
