import { ruleAmong, whyNotOpen, type ParameterSpec } from '@holdfast/domain';
import { KEYDB_SETTINGS, REDIS_SETTINGS } from './settings.js';
import { BACKLOG, whyBacklogLeavesNoRoom } from './tuning.js';

export const whyClosed = (name: string): string | undefined => whyNotOpen(name, Object.keys(REDIS_SETTINGS));

const POLICY = 'maxmemory-policy';

/** The backlog counts towards the limit. Under the default policy, a full server refuses writes and deletes nothing. */
const whatMayBeDeleted: NonNullable<ParameterSpec['whatMayBeDeleted']> = (name, values) => {
  const policy = values[POLICY]?.toLowerCase() ?? 'noeviction';
  return ['maxmemory', POLICY, BACKLOG].includes(name) && policy !== 'noeviction' ? `keys that do not fit into maxmemory, by the policy ${policy}` : undefined;
};

export const PARAMETERS: ParameterSpec = {
  names: Object.keys(REDIS_SETTINGS),
  nameOf: (name) => name.replaceAll('_', '-'),
  ruleOf: ruleAmong(REDIS_SETTINGS),
  whyClosed,
  quotes: `'"`,
  mayNeedRestart: () => false,
  conflictOf: whyBacklogLeavesNoRoom,
  whatMayBeDeleted,
};

export const KEYDB_PARAMETERS: ParameterSpec = {
  ...PARAMETERS,
  names: Object.keys(KEYDB_SETTINGS),
  ruleOf: ruleAmong(KEYDB_SETTINGS),
  whyClosed: (name) => whyNotOpen(name, Object.keys(KEYDB_SETTINGS)),
};
