import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { futureTime } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine, showTime } from '../output/format.js';

type Permission = NonNullable<components['schemas']['TokenBody']['permissions']>[number];
type Token = components['schemas']['Token'];

const createToken: Leaf<{ permission?: Permission[]; proposeOnly?: true; agent?: true; serviceAccount?: string; expires?: string; reason?: string }> = {
  usage: 'create <name>',
  summary: 'Create a token with at most your permissions; it is shown once',
  examples: [
    './holdfast tokens create ci --permission cluster.read operation.read --expires 90d',
    './holdfast tokens create deploys --permission cluster.read cluster.create --reason "the pipeline" > token',
    './holdfast tokens create assistant --agent > agent-token',
  ],
  options: [
    new Option('--permission <permissions...>', 'its permissions, such as cluster.read (default: yours)'),
    new Option('--propose-only', 'allow only reading, planning and proposing').conflicts('permission'),
    new Option('--agent', 'as --propose-only, and also read metrics, alerts, reports and the audit').conflicts(['permission', 'proposeOnly']),
    new Option('--service-account <name>', 'create it for this service account instead of you'),
    new Option('--expires <time>', 'when it expires: 90d, or a time; defaults to the expiry of your token').argParser(futureTime),
    reasonOption(),
  ],
  run: async (context, [name = ''], { agent, proposeOnly, permission, serviceAccount, expires: expiresAt, reason }) => {
    const permissions = permission ?? (proposeOnly && [...(await import('@holdfast/domain')).PROPOSE_ONLY]);
    const api = new HoldfastApi(context);
    const body = { name, serviceAccount, agent, permissions, expiresAt, reason };
    const created = await api.POST('/v1/tokens', { body });
    context.document(created);
    context.print(`${created.token}\n`);
    context.say('Save it now: it cannot be shown again.');
  },
};

const stateOf = ({ expiresAt, revokedAt }: Token): string => {
  if (revokedAt !== undefined) return 'revoked';
  return expiresAt !== undefined && Date.parse(expiresAt) <= Date.now() ? 'expired' : 'valid';
};

const listTokens: Leaf<object> = {
  usage: 'list',
  summary: 'List tokens with their permissions, creator and expiry',
  examples: ['./holdfast tokens list', './holdfast tokens list --json'],
  run: async (context) => {
    const page = await new HoldfastApi(context).GET('/v1/tokens');
    const time = (at: string | undefined): string | undefined => (at === undefined ? undefined : showTime(at, context.atTerminal));
    context.rows(
      page.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'state', cell: stateOf, paint: (text, row) => context.paint(stateOf(row) === 'valid' ? 'green' : 'dim', text) },
        { header: 'permissions', cell: (row) => row.permissions?.join(',') ?? 'all' },
        { header: 'created', cell: (row) => time(row.createdAt) },
        { header: 'by', cell: (row) => row.createdBy },
        { header: 'expires', cell: (row) => time(row.expiresAt) },
        { header: 'holder', cell: (row) => row.holder ?? 'installation' },
        { header: 'id', cell: (row) => row.id },
        { header: 'last used', cell: (row) => time(row.lastUsedAt) },
      ],
      page,
    );
  },
};

const rotateToken: Leaf<{ reason?: string }> = {
  usage: 'rotate <token>',
  summary: 'Replace a token with one of the same owner, permissions and lifetime',
  examples: ['./holdfast tokens rotate ci', './holdfast tokens rotate ci --reason "it was in a log" > new-token'],
  options: [reasonOption()],
  run: async (context, [token = ''], { reason }) => {
    const created = await new HoldfastApi(context).POST('/v1/tokens/{token}/rotate', { params: { path: { token } }, body: { reason } });
    context.document(created);
    context.print(`${created.token}\n`);
    context.say(`Token ${token} is revoked, and this is its replacement, ${created.name}. Save it now: it cannot be shown again.`);
    context.say('Tokens that the old one created are still valid. If it had leaked, find them with ./holdfast tokens list and revoke them.');
  },
};

const revokeToken: Leaf<{ reason?: string }> = {
  usage: 'revoke <token>',
  summary: 'Revoke a token by its name or id',
  examples: ['./holdfast tokens revoke ci', './holdfast tokens revoke ci --reason "it was in a log"'],
  options: [reasonOption()],
  run: async (context, [token = ''], { reason }) => {
    const api = new HoldfastApi(context);
    const { items } = await api.GET('/v1/tokens');
    const actor = items.find(({ id, name }) => id === token || name === token)?.actor;
    await api.DELETE('/v1/tokens/{token}', { params: { path: { token }, query: reason === undefined ? {} : { reason } } });
    const heirs = items.filter((other) => actor !== undefined && other.createdBy === actor && stateOf(other) === 'valid').map(({ name }) => name);
    context.document({ revoked: token, stillValid: heirs });
    context.print(`Token ${escapeLine(token)} is revoked.\n`);
    if (heirs.length > 0) context.say(`Tokens that it created are still valid: ${escapeLine(heirs.join(', '))}. Revoke them too if it had leaked.`);
  },
};

export const addTokenCommands = (program: Command, running: Running): void => {
  const noun = program.command('tokens').summary('API tokens: create, list, rotate, revoke').description('API tokens: create, list, rotate, revoke.');
  addLeaf(noun, running, createToken);
  addLeaf(noun, running, listTokens);
  addLeaf(noun, running, rotateToken);
  addLeaf(noun, running, revokeToken);
};
