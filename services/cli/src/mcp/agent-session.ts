import { AGENT_PERMISSIONS } from '@holdfast/domain';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { Target } from '../client/target.js';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';

/** What one call of a tool works with. Calls run concurrently, so each has its own client. */
export interface Session {
  readonly api: HoldfastApi;
  readonly project: string | undefined;
}

/**
 * Throws CliFailure unless the token can do no more than an agent's. A person could not approve what their own token has proposed, and an agent
 * that can read the token's file could act with it directly. Each call checks this, since the API may have been down at the start.
 */
export const openSession = async (context: CliContext, target: Target, project: string | undefined): Promise<Session> => {
  const api = HoldfastApi.of(context, target, project);
  const caller = await api.GET('/v1/session');
  if (caller.permissions.every((name) => (AGENT_PERMISSIONS as readonly string[]).includes(name))) return { api, project: caller.project };
  const detail = `An agent needs a token that can only read and propose, and that of ${caller.actor} can do more.`;
  const server = target.context === undefined ? '' : `, and HOLDFAST_API_URL to ${target.url}`;
  throw new CliFailure(
    EXIT.refused,
    { title: 'The token is not an agent’s', code: 'agent-token-required', detail },
    `Create one: ./holdfast tokens create assistant --agent > agent-token   Then set HOLDFAST_TOKEN_FILE to that file's full path${server}.`,
  );
};
