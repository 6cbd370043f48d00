import { existsSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { MEMBER } from './layout.js';

/** Exists while a member loads its services in case it becomes the leader. */
export const HOLD_FILE = `${MEMBER.home}/run/hold`;

const LOOK_MS = 50;

/** A service calls this after its imports, which take most of its start, and before anything else. Returns at once unless it runs on a member. */
export const untilMemberLeads = async (env: NodeJS.ProcessEnv): Promise<void> => {
  while (env['HOLDFAST_MEMBER'] && existsSync(HOLD_FILE)) await delay(LOOK_MS);
};
