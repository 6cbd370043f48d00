// DigitalOcean's API. Its document gives no texts for refusals: these follow users' reports where there are any.
import { randomUUID } from 'node:crypto';
import { CLUSTER_LABEL, INSTALLATION_LABEL, type CloudLabels } from '@holdfast/domain';
import { openApiDocument, type OpenApi } from '../server/openapi.js';
import type { Call, Front, FrontAnswer, FrontContext, FrontRequest, HeldResource } from '../server/types.js';
import { ACCOUNT_ROUTES } from './account.js';
import { destroy, DROPLET_ROUTES } from './droplets.js';
import { FIREWALL_ROUTES } from './firewalls.js';
import { RESERVED_IP_ROUTES } from './reserved-ips.js';
import { found, Refusal, requireScopes, Team, type Answer } from './team.js';
import { DOCUMENTED_SCOPES, RateLimits, tokenOf } from './tokens.js';

const ROUTES = Object.entries({ ...ACCOUNT_ROUTES, ...DROPLET_ROUTES, ...FIREWALL_ROUTES, ...RESERVED_IP_ROUTES }).map(([name, serve]) => ({
  name,
  serve,
  pattern: new RegExp(`^${name.replace(/\{\w+\}/, '([^/]+)')}$`),
  scopes: [] as string[],
}));

const EFFECTS: Record<string, Call['effect']> = {
  'POST /v2/droplets': 'create-server',
  'POST /v2/reserved_ips': 'create-address',
  'POST /v2/reserved_ips/{reserved_ip}/actions': 'move-address',
};

const readScopes = ({ paths }: OpenApi): void => {
  for (const route of ROUTES) {
    const [method = '', path = ''] = route.name.split(' ');
    route.scopes = (paths[path]![method.toLowerCase()] as unknown as { security: [{ bearer_auth: string[] }] }).security[0].bearer_auth;
  }
};

const lineOf = ({ method, url }: FrontRequest): string => `${method} ${url.pathname}`;
const routeOf = (request: FrontRequest) => ROUTES.find(({ pattern }) => pattern.test(lineOf(request)));

const json = ([status, body]: Answer, headers: Record<string, string> = {}): FrontAnswer =>
  body === undefined ? { status, headers, body: '' } : { status, headers: { ...headers, 'content-type': 'application/json' }, body: JSON.stringify(body) };

const labelsInTags = (tags: Iterable<string>): CloudLabels =>
  Object.fromEntries([...tags].flatMap((tag) => [...tag.matchAll(/(holdfast-[^:]+):([^:]+)/g)].map(([, key, value]) => [key, value])));

const heldBy = (team: Team, vendorsVpc: string): HeldResource[] => {
  const named = (kind: HeldResource['kind'], all: Iterable<{ id: string | number; name: string }>): HeldResource[] =>
    [...all].map(({ id, name }) => {
      const [, installation, cluster = ''] = /^holdfast-(\w{16})-(.+)/.exec(name) ?? [];
      const labels = { ...(installation && { [INSTALLATION_LABEL]: installation, ...(kind !== 'network' && { [CLUSTER_LABEL]: cluster }) }) };
      return { kind, id: String(id), name, labels };
    });
  return [
    ...[...team.addresses.values()].map(({ ip, droplet }): HeldResource => {
      const naming = [...team.tags].filter((tag) => tag.endsWith(`:${ip.replaceAll('.', '-')}`));
      return { kind: 'address', id: ip, name: ip, labels: labelsInTags(naming.length > 0 ? naming : (droplet?.tags ?? [])), machine: droplet?.machine };
    }),
    ...[...team.droplets].map(([id, { name, tags, machine }]): HeldResource => ({ kind: 'server', id, name, labels: labelsInTags(tags), machine })),
    ...named('firewall', team.firewalls.values()),
    ...named('key', team.keys.values()),
    ...[...team.tags].map((name): HeldResource => ({ kind: 'tag', id: name, name, labels: labelsInTags([name]) })),
    ...named('network', team.vpcs.values()).filter(({ id }) => id !== vendorsVpc),
  ];
};

/** Besides the usual credentials, it accepts `tokenOf('without-SCOPE')`. */
export const startFront = async (context: FrontContext): Promise<Front> => {
  const { faults, time, violation } = context;
  const document = openApiDocument('digitalocean.json', readScopes);
  const [own, other] = [new Team(context, 500_000_000), new Team(context, 600_000_000)];
  // Only the example's region has a default VPC already.
  const vpc = { id: randomUUID(), name: 'default-fra1', region: 'fra1', default: true };
  own.vpcs.set(vpc.id, vpc);
  const tokens = new Map(
    ['first', 'second', 'other', ...DOCUMENTED_SCOPES.map((scope) => `without-${scope}`)].map((name) => [
      `Bearer ${tokenOf(name).token}`,
      { team: name === 'other' ? other : own, scopes: new Set(DOCUMENTED_SCOPES.filter((scope) => name !== `without-${scope}`)), limits: new RateLimits() },
    ]),
  );

  const answer = (request: FrontRequest): FrontAnswer => {
    const route = routeOf(request);
    if (route === undefined) throw new Error('It has no such route.');
    const token = tokens.get(request.headers.authorization ?? '');
    if (token === undefined || faults.refusesCredentials) return json([401, { id: 'unauthorized', message: 'Unable to authenticate you' }]);
    const { isOverLimit, headers } = token.limits.count(time.now(), route.name === 'GET /v2/account/keys');
    const tooMany: Answer = [429, { id: 'too_many_requests', message: 'Too many requests' }];
    if (isOverLimit) return { ...json(tooMany, headers), isOverLimit };
    if (own.suffers('throttles')) return json(tooMany, { ...headers, 'ratelimit-remaining': '0', 'retry-after': '1' });
    try {
      requireScopes(token, ...route.scopes);
      const id = decodeURIComponent(route.pattern.exec(lineOf(request))?.[1] ?? '');
      const team = faults.isAnotherAccount ? other : token.team;
      return json(route.serve({ team, id, url: request.url, scopes: token.scopes, body: JSON.parse(request.body || '{}') as never }), headers);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      return json([error.status, { id: error.id, message: error.message }], headers);
    }
  };

  return {
    credentials: { first: tokenOf('first'), second: tokenOf('second'), ofAnotherAccount: tokenOf('other'), wrong: tokenOf('wrong') },
    example: { region: 'fra1', size: 's-2vcpu-4gb', largerSize: 's-4vcpu-8gb', regionOfOtherNetwork: 'nyc3' },
    describe: (request) => ({ name: lineOf(request), effect: request.method === 'GET' ? 'read' : (EFFECTS[routeOf(request)?.name ?? ''] ?? 'change') }),
    handle: async (request) => {
      const problems = document.requestProblems(request);
      const given = problems.length === 0 ? answer(request) : json([422, { id: 'unprocessable_entity', message: problems.join('; ') }]);
      for (const problem of [...problems, ...document.answerProblems(request, given)]) violation(problem);
      return given;
    },
    held: async () => heldBy(own, vpc.id),
    deleteServer: (id) => destroy(own, found(own.droplets.get(id))),
    removeLabels: async (id) => found(own.droplets.get(id)).tags.clear(),
    stop: async () => void (await Promise.all([own.stop(), other.stop()])),
  };
};
