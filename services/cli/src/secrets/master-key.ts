import { isKeyKeeper, rotateMasterKey, RotationRefused } from '@holdfast/infra/secrets';
import { InvalidArgumentError, Option } from 'commander';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { millisecondsOf } from '../output/format.js';
import { hasOnlyMembers } from '../system/only-members.js';
import { refused } from '../system/own-backup.js';
import { onInstallation } from './installation.js';

/** Longer than a process that has exited is still taken for running. */
const WAIT_MS = 20_000;

const keeperOf = (text: string): string => {
  if (!isKeyKeeper(text)) throw new InvalidArgumentError("Expected file, vault:MOUNT/KEY, or a KMS key's ARN, such as arn:aws:kms:REGION:ACCOUNT:key/ID.");
  return text;
};

export const masterKeyCommand: Leaf<{ timeout: number; keepIn?: string }> = {
  usage: 'master-key',
  summary: 'Replace the key that encrypts all stored secrets, while Holdfast runs; if interrupted, repeat it',
  examples: ['./holdfast secrets rotate master-key', './holdfast secrets rotate master-key --keep-in vault:transit/holdfast'],
  options: [
    new Option('--keep-in <place>', "file, vault:MOUNT/KEY, or an AWS KMS key's ARN (default: where the key is now)").argParser(keeperOf),
    new Option('--timeout <duration>', 'how long to wait until every API and worker has the new key').argParser(millisecondsOf).default(WAIT_MS, '20s'),
  ],
  run: async (context, _args, { timeout, keepIn }) => {
    refuseOnMembers(context);
    const rotation = await onInstallation(context, async ({ configuration }, { pool }) => {
      try {
        return await rotateMasterKey(pool, configuration, { waitMs: timeout, keepIn });
      } catch (error) {
        throw error instanceof RotationRefused ? refused(error.code, error.message) : error;
      }
    });
    context.document(rotation);
    context.print(
      `The master key is now ${rotation.keyId} (${rotation.keptIn}), and encrypts all ${rotation.secrets} stored secrets. Earlier keys open none of them.\n` +
        `Copy ${context.configuration().keys.secrets} to any host whose Holdfast is stopped, and take a backup: ./holdfast control-plane backup …\n`,
    );
  },
};

/** A standby member runs no service, so the rotation would not wait for it, and it could not take over. */
const refuseOnMembers = (context: CliContext): void => {
  if (!context.env['HOLDFAST_MEMBER'] && !hasOnlyMembers(context.env, context.configuration().home)) return;
  throw refused(
    'rotation-on-members',
    'The master key cannot be rotated on three servers: the standby members would not get the new key, and could not take over. ' +
      'See docs/how-to/replace-secrets.md.',
  );
};
