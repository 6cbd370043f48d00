// Hetzner's Cloud API: tokens, the rate limit, and the check of every request and answer against the vendor's document.
import type { CloudCredentials } from '@holdfast/domain';
import { openApiDocument, type OpenApi } from '../server/openapi.js';
import type { Call, Front, FrontAnswer, FrontContext, FrontRequest, HeldResource } from '../server/types.js';
import { invalid, Project, Refusal, type Kind } from './project.js';
import { callName, carryOut } from './routes.js';
import { destroyServer } from './servers.js';

export interface HetznerFront extends Front {
  readonly project: Project;
}

const REQUESTS_PER_HOUR = 3600;
const REFILL_MS = 1000;

const dummy = (word: string): CloudCredentials => ({ token: `dummy${word}`.padEnd(64, '0') });
const CREDENTIALS = { first: dummy('First'), second: dummy('Second'), ofAnotherAccount: dummy('Another'), wrong: dummy('Wrong') };
export const READ_ONLY = dummy('ReadOnly');

const EFFECTS: Record<string, Call['effect']> = {
  'POST /v1/servers': 'create-server',
  'POST /v1/floating_ips': 'create-address',
  'POST /v1/floating_ips/{id}/actions/assign': 'move-address',
};

const KINDS: Record<Kind, HeldResource['kind']> = {
  server: 'server',
  floating_ip: 'address',
  firewall: 'firewall',
  placement_group: 'placement-group',
  ssh_key: 'key',
  network: 'network',
};

/** The schema has only strings here. Its descriptions also allow ids, which the vendor's library sends as numbers. */
const allowIds = ({ paths }: OpenApi): void => {
  const idOrName = { type: ['string', 'integer'] };
  const fields = paths['/servers']!['post']!.requestBody!.content!['application/json']!.schema!['properties'] as object;
  Object.assign(fields, { location: idOrName, server_type: idOrName, image: idOrName, ssh_keys: { type: 'array', items: idOrName } });
};

export const startFront = async (context: FrontContext): Promise<HetznerFront> => {
  const { faults, time, violation } = context;
  const document = openApiDocument('hetzner-cloud.json', allowIds);
  const [own, another, nobody] = [new Project(context), new Project(context), new Project(context)];

  const answer = (request: FrontRequest, isValid: boolean): FrontAnswer => {
    const has = ({ token }: CloudCredentials): boolean => request.headers.authorization === `Bearer ${token}`;
    const isKnown = !faults.refusesCredentials && [CREDENTIALS.first, CREDENTIALS.second, CREDENTIALS.ofAnotherAccount, READ_ONLY].some(has);
    const project = !isKnown ? nobody : faults.isAnotherAccount || has(CREDENTIALS.ofAnotherAccount) ? another : own;
    const now = time.now();
    const fullAt = Math.max(project.fullAt, now) + REFILL_MS;
    const remaining = Math.floor(REQUESTS_PER_HOUR - (fullAt - now) / REFILL_MS);
    const isOverLimit = remaining < 0;
    if (!isOverLimit) project.fullAt = fullAt;
    const headers = {
      'content-type': 'application/json',
      'ratelimit-limit': String(REQUESTS_PER_HOUR),
      'ratelimit-remaining': String(Math.max(0, remaining)),
      'ratelimit-reset': String(Math.ceil(project.fullAt / 1000)),
    };
    try {
      if (isOverLimit || project.meets('throttles')) throw new Refusal(429, 'rate_limit_exceeded', 'too many requests');
      if (!isKnown) throw new Refusal(401, 'unauthorized', 'unknown token');
      if (has(READ_ONLY) && request.method !== 'GET') throw new Refusal(401, 'token_readonly', 'this token is read-only');
      if (!isValid) throw invalid('the request');
      const body = carryOut(project, request);
      return body === undefined ? { status: 204, headers, body: '' } : { status: request.method === 'POST' ? 201 : 200, headers, body: JSON.stringify(body) };
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      return { status: error.status, headers, isOverLimit, body: JSON.stringify({ error: { code: error.code, message: error.message, details: null } }) };
    }
  };

  return {
    project: own,
    credentials: CREDENTIALS,
    example: { region: 'fsn1', size: 'cpx22', largerSize: 'cpx32', regionOfSameNetwork: 'nbg1', regionOfOtherNetwork: 'ash' },
    describe: (request) => ({ name: callName(request), effect: request.method === 'GET' ? 'read' : (EFFECTS[callName(request)] ?? 'change') }),
    handle: async (request) => {
      const problems = document.requestProblems(request);
      const given = answer(request, problems.length === 0);
      for (const problem of [...problems, ...document.answerProblems(request, given)]) violation(problem);
      return given;
    },
    held: async () =>
      (Object.keys(KINDS) as Kind[]).flatMap((kind) =>
        own.all[kind].map((entity) => {
          const machine = own.machines.get('server' in entity ? (entity.server ?? 0) : entity.id);
          return { kind: KINDS[kind], id: String(entity.id), name: entity.name, labels: entity.labels, machine };
        }),
      ),
    deleteServer: (id) => destroyServer(own, Number(id)),
    removeLabels: async (id) => void (own.get('server', Number(id)).labels = {}),
    stop: async () => void (await Promise.all([own.stop(), another.stop()])),
  };
};
