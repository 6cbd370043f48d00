// The commands that replace the installation's keys: on this computer, or over SSH on three servers.
import { hostname, userInfo } from 'node:os';
import type { InstallationKey } from '@holdfast/domain';
import { IN_FILE, isKeyKeeper } from '@holdfast/infra/secrets';
import { InvalidArgumentError, Option } from 'commander';
import type { CliContext } from '../context.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { millisecondsOf } from '../output/format.js';
import { memberOptions, withMembers } from '../spread/index.js';
import { MemberKeys } from '../spread/keys.js';
import type { AccessOptions } from '../spread/session.js';
import { hasOnlyMembers } from '../system/only-members.js';
import { refused } from '../system/own-backup.js';
import { onInstallation } from './installation.js';
import { KeyWork, type KeyChanges, type KeyOptions, type Rotation } from './key-changes.js';

/** Longer than a process that has exited is still taken for running. */
const WAIT_MS = 20_000;

interface Options extends AccessOptions {
  readonly timeout: number;
  readonly reason?: string;
  readonly keepIn?: string;
}

const sharedOptions = (): Option[] => [
  new Option('--timeout <duration>', 'how long to wait until every API and worker has the new key').argParser(millisecondsOf).default(WAIT_MS, '20s'),
  reasonOption(),
  ...memberOptions(),
];

const keeperOf = (text: string): string => {
  if (!isKeyKeeper(text)) throw new InvalidArgumentError("Expected file, vault:MOUNT/KEY, or a KMS key's ARN, such as arn:aws:kms:REGION:ACCOUNT:key/ID.");
  return text;
};

const rotateCommand = (key: InstallationKey, purpose: string, tell: (rotation: Rotation) => string, options: Option[] = []): Leaf<Options> => ({
  usage: key,
  summary: `Replace the key that ${purpose}, while Holdfast runs; if interrupted, repeat it`,
  examples: [`./holdfast secrets rotate ${key}`, `./holdfast secrets rotate ${key} --via 203.0.113.5 --key ~/.ssh/holdfast`],
  options: [...options, ...sharedOptions()],
  run: async (context, _args, given) => {
    const isOnMembers = meansMembers(context, given);
    if (!isOnMembers && context.env['HOLDFAST_MEMBER']) {
      const remedy = 'Run this command where you run ./holdfast control-plane, or add: --via HOST --key FILE';
      throw refused('rotation-on-members', `The other members get the new key over SSH. ${remedy}`);
    }
    if (isOnMembers && (given.keepIn ?? IN_FILE) !== IN_FILE) {
      throw refused('rotation-on-members', 'Members cannot use a key service, since none could take over while it is away. Leave out --keep-in.');
    }
    const { files, ...rotation } = await withKeys(context, given, (keys, keyOptions) => keys.rotate(key, keyOptions));
    context.document(rotation);
    context.print(`${tell({ ...rotation, files })}\n`);
    if (isOnMembers) return;
    context.print(`Copy ${files.join(' and ')} to any host whose Holdfast is stopped, and take a backup: ./holdfast control-plane backup …\n`);
  },
});

export const ROTATE_COMMANDS: readonly Leaf<Options>[] = [
  rotateCommand(
    'master-key',
    "encrypts all stored secrets, and the audit's key",
    ({ keyId, keptIn, secrets }) =>
      `The master key is now ${keyId} (${keptIn}), and encrypts all ${secrets} stored secrets. Earlier keys open none of them.\n` +
      "The audit's key was replaced too. Save keys/audit-signing.pub elsewhere again.",
    [new Option('--keep-in <place>', "file, vault:MOUNT/KEY, or an AWS KMS key's ARN (default: where the key is now)").argParser(keeperOf)],
  ),
  rotateCommand(
    'payload-key',
    "signs and encrypts Temporal's payloads",
    ({ keyId }) => `The payload key is now ${keyId}. Running operations still need the old one, which is accepted until: ./holdfast secrets retire payload-key`,
  ),
  rotateCommand(
    'answer-key',
    "signs answers to operations, and Holdfast's own backups",
    ({ keyId }) => `The answer key is now ${keyId}, and earlier keys are refused. It signs later backups, so save keys/answer-signing.pub elsewhere again.`,
  ),
];

export const retireCommand: Leaf<Options> = {
  usage: 'payload-key',
  summary: 'Refuse all payload keys but the one in use; fails while an operation needs one',
  examples: ['./holdfast secrets retire payload-key'],
  options: sharedOptions(),
  run: async (context, _args, given) => {
    const { retired } = await withKeys(context, given, (keys, keyOptions) => keys.retire(keyOptions));
    context.document({ retired });
    context.print(retired.length === 0 ? 'No earlier payload key is accepted.\n' : `Within seconds, every API and worker refuses: ${retired.join(', ')}\n`);
  },
};

const meansMembers = (context: CliContext, { via, key, user, acceptKey }: AccessOptions): boolean =>
  (via ?? key ?? user ?? acceptKey) !== undefined || hasOnlyMembers(context.env, context.configuration().home);

const withKeys = <T>(context: CliContext, given: Options, work: (keys: KeyChanges, options: KeyOptions) => Promise<T>): Promise<T> => {
  // The command has no token, so the audit names the system's user.
  const by = `By ${context.env['SUDO_USER'] ?? userInfo().username} on ${hostname()}`;
  const options = { waitMs: given.timeout, keepIn: given.keepIn, reason: given.reason === undefined ? by : `${by}: ${given.reason}` };
  if (meansMembers(context, given)) return withMembers(context, given, (members) => work(new MemberKeys(members), options));
  return onInstallation(context, ({ configuration }, storage) => work(new KeyWork(configuration, storage), options));
};
