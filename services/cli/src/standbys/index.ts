import type { Command } from 'commander';
import type { Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';

export const addStandbyCommands = async (program: Command, running: Running, verb?: string): Promise<void> => {
  await addWithOperations(program.command('standbys'), running, verb, []);
};
