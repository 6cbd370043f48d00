import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import websocket, { type WebSocket } from '@fastify/websocket';
import {
  credentialsStream, hasFourEyes, PROPOSALS_FOLD, proposalsStream, traitsOfProvider, type TerminalEnd, type TerminalEvent, type TerminalKey,
} from '@holdfast/domain';
import { isNestedTooDeeply, TOO_DEEP } from '@holdfast/domain/grammar';
import { Inject, Injectable } from '@nestjs/common';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import pLimit from 'p-limit';
import { allows, SEE_ADMINISTRATOR } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { refuseShellWithSharedLogin } from '../backups/shared-login.js';
import { contextOf, factOf, validated, wholeNumber, type RequestContext } from '../http/requests.js';
import { malformed, Problem, toProblem } from '../problems/problem.js';
import { NodeGateway, type FoundNode } from './node-gateway.js';

const ROUTE = '/v1/clusters/:cluster/nodes/:node/terminal';
const MESSAGE_BYTES_MAX = 64 * 1024;
const MESSAGES_WAITING_MAX = 1_000;
const CELLS_MAX = 1_000;
/** How soon a terminal ends after its token or session. */
const CHECK_INTERVAL_MS = 1_000;
/** A client that has answered no ping for so long is cut off. Its terminal waits for it to connect again. */
const SILENCE_MS_MAX = 20_000;
/** Longer than a restart of Holdfast's database takes. */
const WORKER_SILENCE_MS_MAX = 30_000;

/** A shell can read the superuser's password, all data, and the login of the backups' repository. */
const SHELL_AMOUNTS_TO = [SEE_ADMINISTRATOR, 'backup.download'];

const cells = z.int().min(1).max(CELLS_MAX);
const fromClient = z.strictObject({ text: z.string().optional(), size: z.strictObject({ rows: cells, columns: cells }).optional() });
const terminalQuery = z.strictObject({
  rows: wholeNumber(1, CELLS_MAX).optional(),
  columns: wholeNumber(1, CELLS_MAX).optional(),
  resume: z.uuid().optional(),
  offset: z.string().regex(/^\d{1,15}$/, 'Expected a whole number.').transform(Number).optional(),
});

interface Admitted extends FoundNode {
  readonly context: RequestContext;
  readonly query: z.infer<typeof terminalQuery>;
}

/** Connects WebSockets to shells, which workers run. See docs/explanation/security.md. */
@Injectable()
export class Terminals {
  private readonly admitted = new WeakMap<FastifyRequest, Admitted>();

  constructor(
    @Inject(API_DEPENDENCIES) private readonly dependencies: ApiDependencies,
    @Inject(NodeGateway) private readonly gateway: NodeGateway,
  ) {}

  /** Makes the controller's route accept WebSockets. Call it before routes are added. */
  async serveOn(server: FastifyInstance): Promise<void> {
    // Other requests must stay ordinary ones: some clients offer an upgrade to HTTP/2 with each.
    Object.assign(server.server, { shouldUpgradeCallback: ({ headers, url = '' }: IncomingMessage) => headers.upgrade?.toLowerCase() === 'websocket' && /^[^?]*\/terminal(?:\?|$)/.test(url) });
    server.addHook('onRoute', (route) => {
      if (route.url !== ROUTE) return;
      const preHandler = async (request: FastifyRequest<{ Params: { cluster: string; node: string } }>): Promise<void> => {
        if (request.ws) this.admitted.set(request, await this.admit(request, request.params.cluster, request.params.node));
      };
      Object.assign(route, { preHandler, wsHandler: (socket: WebSocket, request: FastifyRequest) => this.connect(socket, request) });
    });
    await server.register(websocket, { options: { maxPayload: MESSAGE_BYTES_MAX } });
  }

  /** Throws unless the caller may have a shell on this node. */
  async admit(request: FastifyRequest, cluster: string, node: string): Promise<Admitted> {
    const context = contextOf(request);
    const found = await this.gateway.find(context, cluster, node);
    const { providers, forOperators } = this.dependencies.nodes.terminals;
    const { provider } = found.cluster;
    if (!providers.includes(provider)) {
      const why = traitsOfProvider(provider).sharesComputer ? ', since such a shell runs on Holdfast’s own host and can read the data of every project' : '';
      throw new Problem(403, 'terminals-disabled', `This installation has no terminals on nodes of provider ${provider}${why}. To allow them, add ${provider} to HOLDFAST_TERMINALS.`);
    }
    const lacking = forOperators ? [] : SHELL_AMOUNTS_TO.filter((permission) => !allows(context.token, permission));
    if (lacking.length > 0) {
      throw new Problem(403, 'forbidden', `A shell can read the superuser’s password and the backups, so it also needs ${lacking.join(' and ')}. An installation can waive that with HOLDFAST_TERMINALS_FOR_OPERATORS=yes.`);
    }
    await refuseShellWithSharedLogin(this.dependencies, context, found.cluster);
    if (await this.hasFourEyes(context)) {
      throw new Problem(403, 'terminals-disabled', `Project ${context.project} requires four eyes, and a shell would bypass the second person. For a terminal, two owners must run ./holdfast proposals four-eyes off.`);
    }
    return { ...found, context, query: validated(terminalQuery, request.query) };
  }

  private async hasFourEyes({ project }: RequestContext): Promise<boolean> {
    const { store } = this.dependencies;
    const known = await store.readState(proposalsStream(project), PROPOSALS_FOLD);
    return known !== undefined && hasFourEyes(known.state, await store.now());
  }

  private async isStillAllowed({ context, cluster }: Admitted): Promise<boolean> {
    try {
      await refuseShellWithSharedLogin(this.dependencies, context, cluster);
    } catch (error) {
      if (toProblem(error)?.code === 'forbidden') return false;
      throw error;
    }
    return !(await this.hasFourEyes(context));
  }

  private async connect(socket: WebSocket, request: FastifyRequest): Promise<void> {
    const admitted = this.admitted.get(request);
    if (admitted === undefined) throw new Error('A terminal was reached without its access checks.');
    const connection = new TerminalConnection(this.dependencies, this.gateway, admitted, socket);
    try {
      await connection.run(async () => (await request.isStillValid?.()) === true && (await this.isStillAllowed(admitted)));
    } catch (error) {
      const problem = toProblem(error);
      if (problem === undefined) request.log.error({ err: error }, 'A terminal failed unexpectedly.');
      await connection.send({ problem: problem?.detail ?? `An internal error occurred. Search the API log for ${request.id}.` });
    } finally {
      socket.close();
    }
  }
}

/** One client's connection to a terminal. The terminal outlives it, unless the client closes it with code 1000. */
class TerminalConnection {
  private readonly key: TerminalKey;
  /** Input goes to the worker in order, once the terminal is open. */
  private readonly input = pLimit(1);
  private heardAt = performance.now();

  constructor(
    private readonly dependencies: ApiDependencies,
    private readonly gateway: NodeGateway,
    private readonly admitted: Admitted,
    private readonly socket: WebSocket,
  ) {
    const { token } = admitted.context;
    this.key = { terminalId: admitted.query.resume ?? randomUUID(), nodeId: admitted.node.id, owner: token.session?.id ?? token.id };
  }

  async run(isStillValid: () => Promise<boolean>): Promise<void> {
    const opened = this.admitted.query.resume === undefined ? this.open() : Promise.resolve();
    void this.input(() => Promise.allSettled([opened]));
    this.socket.on('pong', () => (this.heardAt = performance.now()));
    // A client can ignore the end of its connection and go on sending, when nothing checks its rights any more.
    this.socket.on('message', (data: Buffer) => this.isConnected && this.inTurn(() => this.write(data)));
    this.socket.on('close', (code: number) => code === 1000 && this.inTurn(() => this.close('closed')));
    await opened;
    await Promise.race([this.forwardOutput(), this.watch(isStillValid)]);
  }

  /** Returns when the message has left, so that a slow client holds up the shell. A lost connection is reported by its `close` event. */
  send(message: object): Promise<void> {
    return new Promise((resolve) => this.socket.send(JSON.stringify({ terminalId: this.key.terminalId, ...message }), () => resolve()));
  }

  private get isConnected(): boolean {
    return this.socket.readyState === this.socket.OPEN;
  }

  /** No shell starts before its fact is stored. */
  private async open(): Promise<void> {
    const { cluster, context, query: { rows = 24, columns = 80 } } = this.admitted;
    await this.record();
    try {
      // A shared login may have arrived since the admission. One that arrives from now on finds the fact.
      await refuseShellWithSharedLogin(this.dependencies, context, cluster);
      await this.gateway.call(this.admitted, 'openTerminal', { ...this.key, clusterId: cluster.id, actor: context.actor, size: { rows, columns } });
    } catch (error) {
      await this.record('failed');
      throw error;
    }
  }

  private async forwardOutput(): Promise<void> {
    let { offset = 0 } = this.admitted.query;
    let answeredAt = this.admitted.query.resume === undefined ? performance.now() : undefined;
    while (this.isConnected) {
      try {
        const output = await this.gateway.call(this.admitted, 'readTerminal', { ...this.key, offset });
        [offset, answeredAt] = [output.offset, performance.now()];
        await this.send(output);
        if (output.ended !== undefined) return;
      } catch (error) {
        if (toProblem(error)?.code !== 'no-worker') throw error;
        // A terminal that no worker has ever confirmed may be made up, so its end is not recorded.
        if (answeredAt === undefined) return this.send({ ended: 'abandoned' });
        if (performance.now() - answeredAt < WORKER_SILENCE_MS_MAX) await this.send({});
        else return this.record('failed').then(() => this.send({ ended: 'failed' }));
      }
    }
  }

  /** Throws if the caller cannot be checked, which disconnects the client. */
  private async watch(isStillValid: () => Promise<boolean>): Promise<void> {
    while (this.isConnected) {
      if (!(await isStillValid())) {
        void this.send({ ended: 'access-ended' });
        this.socket.close(1008);
        await this.close('access-ended');
        return;
      }
      if (performance.now() - this.heardAt > SILENCE_MS_MAX) return this.socket.terminate();
      this.socket.ping();
      await delay(CHECK_INTERVAL_MS);
    }
  }

  private inTurn(work: () => Promise<unknown>): void {
    if (this.input.pendingCount >= MESSAGES_WAITING_MAX) return this.socket.close(1008, 'Too many messages are waiting.');
    this.input(work).catch((error: unknown) => this.send({ problem: toProblem(error)?.detail ?? 'The message is not JSON.' }));
  }

  private write(data: Buffer): Promise<null> {
    if (isNestedTooDeeply(data.toString())) throw malformed([{ field: '', code: 'too-deep', detail: TOO_DEEP }]);
    return this.gateway.call(this.admitted, 'writeTerminal', { ...validated(fromClient, JSON.parse(data.toString())), ...this.key });
  }

  private close(why: TerminalEnd): Promise<null> {
    return this.gateway.call(this.admitted, 'closeTerminal', { ...this.key, why });
  }

  /** Records the opening, or the end of a terminal whose worker cannot. */
  private async record(why?: TerminalEnd): Promise<void> {
    const { cluster, context } = this.admitted;
    const data = { clusterId: cluster.id, nodeId: this.key.nodeId, terminalId: this.key.terminalId };
    const event: TerminalEvent = why === undefined ? { type: 'TerminalOpened', data } : { type: 'TerminalClosed', data: { ...data, why } };
    await this.dependencies.store.append(credentialsStream(cluster.id), 'any', [{ ...factOf(event, context), ...(why && { id: data.terminalId }) }]);
  }
}
