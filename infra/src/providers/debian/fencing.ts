import { ControlPlaneSuperseded, StaleFencingToken, type FencingOptions } from '@holdfast/domain';
import { ROOT_DIRECTORY } from './transport.js';

/** Prefix of the error line of a rejected command. The machine's highest token follows it. */
export const STALE_TOKEN_WORDS = 'holdfast-fencing: the machine has seen token';

export const TOKEN_PATH = `${ROOT_DIRECTORY}/fencing-token`;

/** Above every safe integer. Shells and Perl compare 64-bit integers, which leaves room for EPOCH_MAX. */
const EPOCH_STEP = 10n ** 16n;
const EPOCH_MAX = 900;

/** The number that machines compare: the epoch, followed by the token in 16 digits. Throws for an invalid token or epoch. */
export const machineToken = ({ fencingToken: token, epoch = 0 }: FencingOptions): bigint | undefined => {
  if (token === undefined) return undefined;
  if (!Number.isSafeInteger(token) || token < 0) throw new Error(`${token} is not a valid fencing token: it must be a non-negative safe integer.`);
  if (epoch > EPOCH_MAX) throw new Error(`Epoch ${epoch} is above the limit of ${EPOCH_MAX}.`);
  return BigInt(epoch) * EPOCH_STEP + BigInt(token);
};

/** The error for a `machineToken` that is lower than the machine's. */
export const tokenRefusal = (machineId: string, token: bigint, highest: bigint): StaleFencingToken => {
  const about = [machineId, Number(token % EPOCH_STEP), Number(highest % EPOCH_STEP)] as const;
  return highest / EPOCH_STEP > token / EPOCH_STEP ? new ControlPlaneSuperseded(...about, Number(highest / EPOCH_STEP)) : new StaleFencingToken(...about);
};
