import { Option, type Command } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { showBytes } from '../output/format.js';

interface PageOptions {
  readonly search?: string;
  readonly limit?: string;
  readonly cursor?: string;
}

const pageOptions = (): Option[] => [
  new Option('--search <text>', 'only names that contain this text'),
  new Option('--limit <number>', 'at most this many rows (default: 100)'),
  new Option('--cursor <cursor>', 'continue a list that was cut off'),
];

const listDatabases: Leaf<PageOptions & { readonly sizes?: true }> = {
  usage: 'list <cluster>',
  summary: 'List the databases of a cluster',
  examples: ['./holdfast databases list shop', './holdfast databases list shop --search tenant --sizes --json'],
  options: [new Option('--sizes', 'measure them too, for at most 2 seconds'), ...pageOptions()],
  run: async (context, [cluster = ''], { search, limit, cursor, sizes }) => {
    const query = { search, limit, cursor, sizes: sizes && ('true' as const) };
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/databases', { params: { path: { cluster }, query } });
    const sizeOf = ({ sizeBytes }: (typeof answer.items)[number]): string | number | undefined =>
      context.atTerminal && sizeBytes !== undefined ? showBytes(sizeBytes) : sizeBytes;
    context.rows(
      answer.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'owner', cell: (row) => row.owner },
        { header: 'encoding', cell: (row) => row.encoding },
        { header: 'protected', cell: (row) => (row.isProtected ? 'yes' : 'no') },
        ...(sizes ? [{ header: 'size', cell: sizeOf }] : []),
      ],
      answer,
    );
  },
};

const listUsers: Leaf<PageOptions> = {
  usage: 'list <cluster>',
  summary: 'List the database users of a cluster',
  examples: ['./holdfast users list shop', './holdfast users list shop --search report --json'],
  options: pageOptions(),
  run: async (context, [cluster = ''], { search, limit, cursor }) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/users', { params: { path: { cluster }, query: { search, limit, cursor } } });
    context.rows(
      answer.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'protected', cell: (row) => (row.isProtected ? 'yes' : 'no') },
      ],
      answer,
    );
  },
};

const showPassword: Leaf<object> = {
  usage: 'password <cluster> <user>',
  summary: 'Show the password that Holdfast last gave a user; the audit log records who has seen it',
  examples: ['./holdfast users password shop reports'],
  run: async (context, [cluster = '', user = '']) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/users/password', { params: { path: { cluster }, query: { user } } });
    context.document(answer);
    context.print(`${answer.password}\n`);
  },
};

const group = (program: Command, name: string, summary: string): Command => program.command(name).summary(summary).description(`${summary}.`);

export const addDatabasesCommands = (program: Command, running: Running, verb?: string): Promise<void> =>
  addWithOperations(group(program, 'databases', 'Databases in a cluster: list, create, drop'), running, verb, [listDatabases]);

export const addUsersCommands = (program: Command, running: Running, verb?: string): Promise<void> =>
  addWithOperations(group(program, 'users', 'Database users: list, password, create, drop, reset-password'), running, verb, [listUsers, showPassword]);
