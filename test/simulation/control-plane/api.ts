import { randomUUID } from 'node:crypto';
import type { ActivityPorts } from '@holdfast/activities';
import { DEFAULT_PROJECT, type OperatorVerb } from '@holdfast/domain';
import type { OperationWorkflowInput, OperatorAnswer } from '@holdfast/workflows/contracts';
import { isAboutNode, operationNamed, type Operation } from '@holdfast/workflows/operations';
import { ServiceError } from '@temporalio/client';
import { ScheduledWork } from '../../../services/api/src/backups/give-way.js';
import { Offers } from '../../../services/api/src/catalogue/offers.js';
import { ClusterLocator } from '../../../services/api/src/clusters/cluster-locator.js';
import type { RequestContext } from '../../../services/api/src/http/requests.js';
import { withMachineSizes } from '../../../services/api/src/nodes/machine-sizes.js';
import { OperationAcceptance, OperationAnswers, OperationPlanner } from '../../../services/api/src/operations/accept-operation.js';
import { bodyOf, requestOf, splitSecrets } from '../../../services/api/src/operations/operation-request.js';
import { OperationReader } from '../../../services/api/src/operations/view-operation.js';
import { Problem } from '../../../services/api/src/problems/problem.js';
import { startWith, TemporalClientGateway } from '../../../services/api/src/temporal/temporal-gateway.js';
import type { Fields } from '../scenes/scene.js';
import type { World } from '../world/world.js';
import type { MemoryTemporal } from './temporal.js';

export const SIGNATURE = 'signed by the API';

const CALLER = { actor: 'token:admin', token: {}, project: DEFAULT_PROJECT, address: '192.0.2.1', method: 'POST', path: '/' } as RequestContext;

const schemas = new Map<Operation, ReturnType<typeof bodyOf>>();

/** Returns a refusal of the API instead of throwing it. */
export const orRefusal = <R>(call: Promise<R>): Promise<R | Problem> =>
  call.catch((error: unknown) => {
    if (error instanceof Problem) return error;
    throw error;
  });

/** The API's own validation, planning, acceptance and answers, without HTTP. */
export class Api {
  private readonly acceptance: OperationAcceptance;
  private readonly answers: OperationAnswers;

  constructor({ store, secrets, backups, watches, drivers }: ActivityPorts, { client }: MemoryTemporal, world: World) {
    const [locator, reader] = [new ClusterLocator(store, backups.readings), new OperationReader(store)];
    const versions = Object.values(drivers.providers).map((provider) => [provider.name, (software: string) => provider.softwareVersions(software)] as const);
    const measure = async (_: unknown, __: unknown, { nodeId }: { nodeId: string }): Promise<object> => {
      const host = world.hosts.get(nodeId);
      if (host?.isReachable !== true) throw new Problem(503, 'machine-unreachable', `${nodeId} cannot be measured.`);
      const { cpuCount, memoryBytes, diskBytes } = host.request;
      return { cpuCount, memoryBytes, diskBytes };
    };
    const measured = withMachineSizes.bind(undefined, { call: measure as never });
    const withoutClouds = { complete: async <R>(_: unknown, __: unknown, request: R): Promise<R> => request };
    const readingsOf = async (id: string) => ({ nodes: await watches.kept(id) });
    const planner = new OperationPlanner(new Offers(Object.fromEntries(versions)), locator, async (_, request) => request, measured, withoutClouds, readingsOf);
    const signer = { sign: (answer: OperatorAnswer) => ({ answer, signature: SIGNATURE }) };
    const gateway = Object.assign(new TemporalClientGateway(client, signer as never, undefined as never), { check: async () => undefined });
    this.answers = new OperationAnswers(reader, { readingsOf } as never, gateway);
    const offer = (input: OperationWorkflowInput): Promise<void> =>
      startWith(client)(input).catch((error: unknown) => {
        // A worker starts it when Temporal is back.
        if (!(error instanceof ServiceError)) throw error;
      });
    this.acceptance = new OperationAcceptance(store, locator, planner, { offer } as never, this.answers, secrets, new ScheduledWork(reader, this.answers));
  }

  /** Confirms as a user would, and returns the operation's id. Throws a refusal as a Problem. */
  async request(kind: string, fields: Fields, cluster: string): Promise<string> {
    const operation = operationNamed(kind);
    if (!schemas.has(operation)) schemas.set(operation, bodyOf({ ...operation, confirm: false }));
    const { node, ...others } = fields;
    const given = schemas.get(operation)!.parse(isAboutNode(operation) ? others : fields);
    const { secrets, rest: body } = splitSecrets(operation, given);
    const accepted = await this.acceptance.accept({
      kind,
      context: { ...CALLER, idempotencyKey: randomUUID() },
      target: operation.route.includes('{cluster}') ? { cluster } : { newName: String(given['name']) },
      request: (state) => requestOf(operation, state, given, { node: node as string | undefined }),
      body,
      secrets,
    });
    return accepted.operation.id;
  }

  answer(operationId: string, verb: OperatorVerb, step?: string): Promise<string | Problem> {
    return orRefusal(this.answers.give(CALLER, operationId, { verb, step, actor: CALLER.actor }));
  }
}
