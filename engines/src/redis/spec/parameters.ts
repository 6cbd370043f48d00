import { ruleAmong, whyNotOpen, type ParameterSpec } from '@holdfast/domain';
import { KEYDB_SETTINGS, REDIS_SETTINGS } from './settings.js';
import { whyBacklogLeavesNoRoom } from './tuning.js';

export const whyClosed = (name: string): string | undefined => whyNotOpen(name, Object.keys(REDIS_SETTINGS));

export const PARAMETERS: ParameterSpec = {
  nameOf: (name) => name.replaceAll('_', '-'),
  ruleOf: ruleAmong(REDIS_SETTINGS),
  whyClosed,
  quotes: `'"`,
  mayNeedRestart: () => false,
  conflictOf: whyBacklogLeavesNoRoom,
};

export const KEYDB_PARAMETERS: ParameterSpec = {
  ...PARAMETERS,
  ruleOf: ruleAmong(KEYDB_SETTINGS),
  whyClosed: (name) => whyNotOpen(name, Object.keys(KEYDB_SETTINGS)),
};
