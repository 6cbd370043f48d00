import { Option, type Command } from 'commander';
import type { components } from '../api/schema.generated.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import type { Column } from '../output/format.js';

type MachineView = components['schemas']['UnknownMachine'];

const COLUMNS: readonly Column<MachineView>[] = [
  { header: 'machine', cell: (row) => row.id },
  { header: 'status', cell: (row) => row.status },
  { header: 'provider', cell: (row) => row.provider },
  { header: 'cluster', cell: (row) => row.clusterId },
  { header: 'name', cell: (row) => row.name },
  { header: 'address', cell: (row) => row.address },
  { header: 'created', cell: (row) => row.createdAt },
];
const REASON = new Option('--reason <text>', 'why; it goes into the facts');

const listMachines: Leaf<{ all?: boolean }> = {
  usage: 'list',
  summary: 'List machines that no fact names: they were made after the backup from which the event store was restored',
  examples: ['./holdfast machines list', './holdfast machines list --all --json'],
  options: [new Option('--all', 'include kept and released machines')],
  run: async (context, _, { all }) => {
    const api = new HoldfastApi(context);
    const answer = await api.answer(api.http.GET('/v1/machines', { params: { query: all === true ? { all: 'true' } : {} } }));
    context.rows(answer.items, COLUMNS, answer);
  },
};

const keepMachine: Leaf<{ reason?: string }> = {
  usage: 'keep <machine>',
  summary: 'Adopt such a machine: it runs on in your care, and is no longer reported',
  examples: ['./holdfast machines keep cl-1f2e3d4c5b6a7988-n4 --reason "holds the orders"'],
  options: [REASON],
  run: async (context, [machine = ''], { reason }) => {
    const api = new HoldfastApi(context);
    context.document(await api.answer(api.http.POST('/v1/machines/{machine}/keep', { params: { path: { machine } }, body: reason === undefined ? {} : { reason } })));
    context.print(`${machine} stays as it is, without failover and backups. To move its data into a new cluster, see docs/unknown-machines.md.\n`);
  },
};

const releaseMachine: Leaf<{ confirm: string; reason?: string }> = {
  usage: 'release <machine>',
  summary: 'Give such a machine up: it is stopped within minutes, and removed with its data 72 hours later',
  examples: ['./holdfast machines release cl-1f2e3d4c5b6a7988-n4 --confirm cl-1f2e3d4c5b6a7988-n4'],
  options: [new Option('--confirm <machine>', 'the id once more').makeOptionMandatory(), REASON],
  run: async (context, [machine = ''], { confirm, reason }) => {
    const api = new HoldfastApi(context);
    const body = { confirm, ...(reason === undefined ? {} : { reason }) };
    context.document(await api.answer(api.http.POST('/v1/machines/{machine}/release', { params: { path: { machine } }, body })));
    context.print(`${machine} is given up. Until it is removed: ./holdfast machines keep ${machine}\n`);
  },
};

export const addMachineCommands = (program: Command, running: Running): void => {
  const noun = program.command('machines').summary('Machines that no fact names: list, keep, release').description('Machines that no fact names, as after a restore of the event store: list, keep, release.');
  addLeaf(noun, running, listMachines);
  addLeaf(noun, running, keepMachine);
  addLeaf(noun, running, releaseMachine);
};
