import { isCloudProvider } from '@holdfast/domain';
import { cleanName, splitList } from '@holdfast/domain/grammar';
import type { HoldfastApi } from '../client/holdfast-api.js';
import type { OperationOptions } from '../client/operation-command.js';
import { askLine, type CliContext } from '../context.js';
import { malformed } from '../problem.js';

/**
 * Asks a person at a terminal who may connect to a new cluster on a cloud, and proposes their own address. Returns the fields to add to the request.
 * Scripts are not asked, and keep the API's default. Nor is anybody who reviews a plan or runs a reviewed one.
 */
export const proposeAllowlist = async (
  context: CliContext,
  api: HoldfastApi,
  { provider, allow, private: isPrivate }: Readonly<Record<string, unknown>>,
  { planOnly, planHash }: OperationOptions,
): Promise<{ readonly allow?: readonly string[] }> => {
  const isInteractive = context.canAsk && context.atTerminal && context.options.yes !== true && context.env['CI'] !== 'true';
  const isOpenOnCloud = allow === undefined && isPrivate !== true && typeof provider === 'string' && isCloudProvider(cleanName(provider));
  if (!isInteractive || !isOpenOnCloud || planOnly === true || planHash !== undefined) return {};
  const { address, isPublic } = await api.GET('/v1/me/address');
  context.say('Without an allowlist, anybody on the internet can try to log in to this cluster.');
  if (isPublic !== true) context.say('Holdfast cannot see your public address from here.');
  const typed = await askLine(context, `Addresses or ranges that may connect, or "any"${isPublic === true ? ` [${address}]` : ''}: `);
  if (typed?.toLowerCase() === 'any') return {};
  const entries = typed === '' && isPublic === true ? [address] : splitList(typed ?? '');
  if (entries.length > 0) return { allow: entries };
  throw malformed('No address was given, so nothing was deployed. Give one with --allow, or answer "any" to admit the whole internet.');
};
