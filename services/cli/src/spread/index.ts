// The commands of `control-plane` for a Holdfast on three servers. They use SSH, and so also work while its API is down.
import { resolve } from 'node:path';
import { Option, type Command } from 'commander';
import type { CliContext } from '../context.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { millisecondsOf } from '../output/format.js';
import { addOwnBackupCommands, countOf } from '../system/own-backup.js';
import type { Members } from './members.js';
import type { AccessOptions } from './session.js';
import type { SettingOptions } from './settings.js';
import type { SpreadOptions } from './spread.js';

export const addControlPlaneCommands = (program: Command, running: Running): void => {
  const summary = 'Run Holdfast on three servers, and back up its own state';
  const noun = program.command('control-plane').summary(summary).description(`${summary}. ./holdfast recover restores a backup.`);
  addOwnBackupCommands(noun, running);
  for (const leaf of [spread, list, move, replace, upgrade, configure, download, rescue]) addLeaf<object>(noun, running, leaf);
};

const accessOptions = (): Option[] => [
  new Option('--key <file>', 'the private key for SSH, without a passphrase; - reads it from standard input (default: the last one used)'),
  new Option('--user <name>', 'SSH user; any but root needs passwordless sudo'),
  new Option('--accept-key <fingerprint...>', 'accept a changed host key; read the fingerprint on the server itself'),
];

export const memberOptions = (): Option[] => [
  new Option('--via <host>', 'any member, unless this computer knows exactly one installation'),
  ...accessOptions(),
];

const networkOption = (): Option => new Option('--network <cidr>', 'the network in which members reach each other, if not at their SSH addresses');

const settingOptions = (): Option[] => [
  new Option('--recipient <key>', "the public key that Holdfast's own backups are encrypted to, from age-keygen"),
  new Option('--backup-folder <folder>', 'a folder for them that all three servers have, such as a network mount'),
  new Option('--every <duration>', 'the interval of those backups; at first 1h').argParser(millisecondsOf),
  new Option('--keep <count>', 'how many of them are kept; at first 48').argParser(countOf),
  new Option('--name <name>', 'a DNS name that points to all three servers'),
  new Option('--certificate <file>', 'your own certificate for that name, with its chain and key, as PEM; or none'),
  new Option('--settings <file>', 'environment variables for Holdfast, as lines of NAME=VALUE; an empty value removes one'),
  new Option('--watchdog <device>', 'the device that resets a frozen leader, or none; at first /dev/watchdog'),
];

export const withMembers = async <T>(context: CliContext, options: AccessOptions, work: (members: Members) => Promise<T>): Promise<T> => {
  const [{ Session }, { Members }] = await Promise.all([import('./session.js'), import('./members.js')]);
  return Session.run(context, options, async (session) => work(await Members.find(session)));
};

const spread: Leaf<SpreadOptions> = {
  usage: 'spread <hosts...>',
  summary: "Turn three servers into a Holdfast that survives the loss of one; this computer's installation moves there",
  examples: ['./holdfast control-plane spread 203.0.113.5 203.0.113.6 admin@203.0.113.7 --key ~/.ssh/holdfast --recipient age1…'],
  options: [...accessOptions(), ...settingOptions(), networkOption(), new Option('--new', "start empty, and leave this computer's installation as it is")],
  run: async (context, hosts, options) => (await import('./spread.js')).spread(context, hosts, options),
};

const list: Leaf<AccessOptions> = {
  usage: 'members',
  summary: 'List the three members; exits with 1 unless all are ready',
  examples: ['./holdfast control-plane members', './holdfast control-plane members --via 203.0.113.5 --key ~/.ssh/holdfast'],
  options: memberOptions(),
  run: async (context, _args, options) => withMembers(context, options, (await import('./changes.js')).list),
};

const move: Leaf<AccessOptions> = {
  usage: 'move <member>',
  summary: 'Make another member the active one',
  examples: ['./holdfast control-plane move 203.0.113.6'],
  options: memberOptions(),
  run: (context, [member = ''], options) => withMembers(context, options, async (members) => (await import('./changes.js')).move(members, member)),
};

const replace: Leaf<AccessOptions & { network?: string }> = {
  usage: 'replace <member> <host>',
  summary: 'Replace a member, lost or not, with another server',
  examples: ['./holdfast control-plane replace 203.0.113.5 203.0.113.8'],
  options: [...memberOptions(), networkOption()],
  run: (context, [member = '', host = ''], options) =>
    withMembers(context, options, async (members) => (await import('./replace.js')).replace(members, member, host, options.network)),
};

const upgrade: Leaf<AccessOptions> = {
  usage: 'upgrade',
  summary: 'Give the members this version of Holdfast, one at a time',
  examples: ['./holdfast control-plane upgrade'],
  options: memberOptions(),
  run: async (context, _args, options) => withMembers(context, options, (await import('./changes.js')).upgrade),
};

const configure: Leaf<AccessOptions & SettingOptions> = {
  usage: 'configure',
  summary: "Change the members' settings, one at a time",
  examples: ['./holdfast control-plane configure --backup-folder /mnt/backups', './holdfast control-plane configure --settings holdfast.env'],
  options: [...settingOptions(), ...memberOptions()],
  run: (context, _args, options) => withMembers(context, options, async (members) => (await import('./changes.js')).configure(members, options)),
};

const download: Leaf<AccessOptions & { to: string }> = {
  usage: 'download',
  summary: "Copy the members' newest backup to this computer",
  examples: ['./holdfast control-plane download --to ~/backups'],
  options: [new Option('--to <folder>', 'an existing folder').makeOptionMandatory(), ...memberOptions()],
  run: (context, _args, options) => withMembers(context, options, async (members) => (await import('./way-back.js')).download(members, resolve(options.to))),
};

const rescue: Leaf<AccessOptions> = {
  usage: 'rescue <host>',
  summary: "After the loss of two members, begin a recovery on this computer from the third one's store",
  examples: ['./holdfast control-plane rescue 203.0.113.5'],
  options: accessOptions(),
  run: (context, [host = ''], options) =>
    withMembers(context, { ...options, via: host }, async (members) => (await import('./way-back.js')).rescue(members, host)),
};
