import { HOUR_MS } from '@holdfast/domain';
import type { Command } from 'commander';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { showDuration } from '../output/format.js';
import { onInstallation } from './installation.js';
import { listSecrets } from './inventory.js';
import { retireCommand, ROTATE_COMMANDS } from './key-commands.js';

export const addSecretCommands = (program: Command, running: Running): void => {
  const noun = program.command('secrets').summary("List all secrets, and replace Holdfast's own keys");
  addLeaf(noun, running, listCommand);
  const rotate = noun.command('rotate').summary('Replace a key').description('Replace a key. See docs/how-to/replace-secrets.md.');
  for (const leaf of ROTATE_COMMANDS) addLeaf(rotate, running, leaf);
  addLeaf(noun.command('retire').summary('Have replaced keys refused'), running, retireCommand);
};

const listCommand: Leaf<object> = {
  usage: 'list',
  summary: 'List every secret with its age and what it opens; never a value',
  examples: ['./holdfast secrets list', './holdfast secrets list --json'],
  run: async (context) => {
    context.rows(await onInstallation(context, listSecrets), [
      { header: 'owner', cell: ({ owner }) => owner },
      { header: 'secret', cell: ({ name, wrappedBy }) => (wrappedBy === undefined ? name : `${name} (${wrappedBy})`) },
      { header: 'age', cell: ({ since }) => (since === null ? 'unknown' : showAge(Date.now() - Date.parse(since))) },
      { header: 'opens', cell: ({ opens }) => opens },
    ]);
  },
};

const showAge = (ms: number): string => (ms < 48 * HOUR_MS ? showDuration(Math.max(ms, 0)) : `${Math.floor(ms / (24 * HOUR_MS))} days`);
