// Holdfast refuses to fail over from a primary that works, so the self-test crashes it through the node's terminal.
import { text } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import type { ClusterView, NodeView } from '../client/holdfast-api.js';
import { NotYet, Skipped, type Session } from './session.js';

const CRASH_S = 180;

/** Kills what runs in this node's data folder, also when it is restarted. It ends with the terminal. */
const CRASH =
  `while ((SECONDS < ${CRASH_S})); do for d in ~/*data; do for p in /proc/[0-9]*; do ` +
  '[[ $p/cwd -ef $d ]] && kill -KILL ${p#/proc/}; done; done 2>/dev/null; sleep 0.02; done\n';

const refusalOf = (status: number | undefined, body: string): Error => {
  const detail = /"detail":"((?:[^"\\]|\\.)*)"/.exec(body)?.[1] ?? `HTTP ${status}`;
  return new (status === 403 ? Skipped : Error)(`Crashing the primary needs a terminal. ${detail}`);
};

/** Keeps the primary's server down until another node has its role. Throws Skipped if terminals are not allowed. */
export const crashUntilReplaced = async (session: Session, cluster: ClusterView, primary: NodeView): Promise<void> => {
  const { api, context } = session;
  const project = context.project ?? api.target.context?.project;
  const headers = { authorization: `Bearer ${api.target.token}`, ...(project !== undefined && { 'holdfast-project': project }) };
  const socket = new WebSocket(`${api.answeredAt ?? api.url}/v1/clusters/${cluster.id}/nodes/${primary.id}/terminal`, { headers, ca: api.target.authority });
  let failure: Error | undefined;
  const fail = (error: Error): void => void (failure ??= error);
  let last = '';
  socket
    .on('error', fail)
    .on('unexpected-response', (_, response) => void text(response).then((body) => fail(refusalOf(response.statusCode, body)), fail))
    .on('open', () => socket.send(JSON.stringify({ text: CRASH })))
    .on('message', (message: Buffer) => (last = message.toString()));
  try {
    await session.until(CRASH_S * 1000, async () => {
      if (failure !== undefined) throw failure;
      const { nodes, health } = await session.cluster(cluster.name);
      if (nodes.some(({ id, role }) => role === 'primary' && id !== primary.id)) return;
      const terminal = socket.readyState === socket.OPEN ? '' : `Its terminal has ended: ${last}`;
      throw new NotYet(['No replica has replaced the primary.', health?.evidence, health?.advice, terminal].join(' '));
    });
  } finally {
    socket.close(1000);
  }
};
