import { readTextFile } from '@holdfast/domain/grammar';
import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { numberOf, textIn } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { showBytes, type Column } from '../output/format.js';
import { CliFailure, EXIT, type ExitCode } from '../problem.js';
import { labelOption, setHost, showLabels, zoneOption } from './set-host.js';

export const addHostCommands = (program: Command, running: Running): void => {
  const noun = program.command('hosts').summary('Your own servers: add, list, check, set, rotate-keys, remove')
    .description('Your own servers, on which the ssh provider runs nodes: add, list, check, set, rotate-keys, remove.');
  addLeaf(noun, running, listHosts);
  addLeaf(noun, running, addHost);
  addLeaf(noun, running, checkHost);
  addLeaf(noun, running, setHost);
  addLeaf(noun, running, rotateKeys);
  addLeaf(noun, running, removeHost);
};

const listHosts: Leaf<object> = {
  usage: 'list',
  summary: 'List your servers with their state and problems',
  examples: ['./holdfast hosts list', './holdfast hosts list --json'],
  run: async (context) => {
    const answer = await new HoldfastApi(context).GET('/v1/hosts');
    context.rows(answer.items, hostColumns(context), answer, 'There are no hosts. To add one: ./holdfast hosts add --help');
  },
};

interface AddOptions {
  readonly user?: string;
  readonly port?: number;
  readonly key: string;
  readonly zone?: string;
  readonly label?: Readonly<Record<string, string>>;
  readonly dataDirectory?: string;
  readonly jump?: string;
  readonly jumpKey?: string;
  readonly reason?: string;
}

/** An RSA key of 16384 bits takes about 13 kB, or twice that in UTF-16. */
const KEY_BYTES_MAX = 28_000;

const addHost: Leaf<AddOptions> = {
  usage: 'add <address>',
  summary: 'Register and check a server; its SSH key is stored encrypted',
  examples: [
    './holdfast hosts add 203.0.113.5 --key ~/.ssh/holdfast',
    './holdfast hosts add db1.example.com --user admin --port 2222 --key - --json < ./key',
    './holdfast hosts add 10.0.0.5 --key ./key --zone rack-1 --label disk=nvme --data-directory /mnt/data --jump admin@bastion.example.com',
  ],
  options: [
    new Option('--key <file>', 'the private key for SSH, without a passphrase; - reads it from standard input').makeOptionMandatory(),
    new Option('--user <name>', 'SSH user (default: root); any other needs passwordless sudo'),
    new Option('--port <number>', 'SSH port (default: 22)').argParser(numberOf),
    zoneOption(),
    labelOption(),
    new Option('--data-directory <path>', 'where the data is kept, usually the mount point of a disk; under /var/lib by default'),
    new Option('--jump <host>', 'the jump host for SSH, as [user@]host[:port]'),
    new Option('--jump-key <file>', 'the private key for the jump host (default: --key)'),
    reasonOption(),
  ],
  run: async (context, [address = ''], { key, user, port, reason, zone, label, dataDirectory, jump, jumpKey }): Promise<ExitCode> => {
    const api = new HoldfastApi(context);
    const body = {
      ...{ address, privateKey: await readKey(context, key), zone, labels: label, dataDirectory, jump },
      ...(jumpKey === undefined || jumpKey === key ? {} : { jumpPrivateKey: await readKey(context, jumpKey, '--jump-key') }),
      ...(user === undefined ? {} : { user }),
      ...(port === undefined ? {} : { port }),
      ...(reason === undefined ? {} : { reason }),
    };
    const added = await api.POST('/v1/hosts', { body });
    const host = await api.POST('/v1/hosts/{host}/check', { params: { path: { host: added.id } }, body: {} });
    context.document(host);
    sayFindings(context, host);
    return host.problems.length === 0 ? EXIT.ok : EXIT.failed;
  },
};

/** Reads the key from a file or standard input, never from an argument: other users can see arguments. */
export const readKey = async (context: CliContext, file: string, option = '--key'): Promise<string> => {
  if (file === '-') return readInput(context);
  try {
    return textIn(file);
  } catch (error) {
    throw unreadable(`The file given with ${option} cannot be used. ${(error as Error).message}`);
  }
};

const readInput = async ({ streams }: CliContext): Promise<string> => {
  if (streams.in.isTTY === true) throw unreadable('Standard input is a terminal, which would show the key. Redirect a file: --key - < FILE, or name it: --key FILE.');
  let bytes = Buffer.alloc(0);
  for await (const piece of streams.in) {
    bytes = Buffer.concat([bytes, Buffer.from(piece)]);
    if (bytes.length > KEY_BYTES_MAX) throw unreadable('Standard input is longer than any private key.');
  }
  const { value, problem } = readTextFile(bytes);
  if (problem !== undefined) throw unreadable(`Standard input cannot be used. ${problem}`);
  return value;
};

const unreadable = (detail: string): CliFailure => new CliFailure(EXIT.refused, { title: 'The key cannot be read', code: 'unreadable-key', detail });

const checkHost: Leaf<{ acceptKey?: string; reason?: string }> = {
  usage: 'check <host>',
  summary: 'Check a server and report its problems',
  examples: ['./holdfast hosts check 203.0.113.5-22', './holdfast hosts check 203.0.113.5-22 --accept-key SHA256:…'],
  options: [
    new Option('--accept-key <fingerprint>', 'replace the pinned host key; read the fingerprint on the server itself'),
    reasonOption(),
  ],
  run: async (context, [host = ''], options): Promise<ExitCode> => {
    const api = new HoldfastApi(context);
    const found = await api.POST('/v1/hosts/{host}/check', { params: { path: { host } }, body: { acceptKey: options.acceptKey, reason: options.reason } });
    context.document(found);
    sayFindings(context, found);
    return found.problems.length === 0 ? EXIT.ok : EXIT.failed;
  },
};

interface RotateOptions extends Partial<Pick<AddOptions, 'key' | 'jumpKey' | 'reason'>> {
  readonly suppliedKey?: 'remove' | 'keep';
  readonly hostKey?: boolean;
}

const rotateKeys: Leaf<RotateOptions> = {
  usage: 'rotate-keys <host>',
  summary: 'Replace the SSH key with which Holdfast logs in to a server; it keeps serving',
  examples: ['./holdfast hosts rotate-keys 203.0.113.5-22 --supplied-key remove', './holdfast hosts rotate-keys 203.0.113.5-22 --host-key'],
  options: [
    new Option('--supplied-key <action>', 'what happens on the server to a former key that you supplied').choices(['remove', 'keep']),
    new Option('--host-key', 'also replace the host keys, which others may have pinned, and restart sshd'),
    new Option('--key <file>', 'a private key that the server already accepts (default: Holdfast makes one)'),
    new Option('--jump-key <file>', 'a private key that the jump host already accepts (default: its key stays)'),
    reasonOption(),
  ],
  run: async (context, [host = ''], { key, jumpKey, suppliedKey, hostKey, reason }) => {
    const privateKey = key === undefined ? undefined : await readKey(context, key);
    const jumpPrivateKey = jumpKey === undefined || jumpKey === key ? jumpKey && privateKey : await readKey(context, jumpKey, '--jump-key');
    const body = { privateKey, jumpPrivateKey, suppliedKey, hostKey, reason };
    const rotated = await new HoldfastApi(context).POST('/v1/hosts/{host}/rotate-keys', { params: { path: { host } }, body });
    context.document(rotated);
    context.print([`Holdfast logs in to ${host} with a new key. The host key is ${rotated.fingerprint}.`, ...rotated.notices, ''].join('\n'));
  },
};

const removeHost: Leaf<{ lost?: boolean; reason?: string }> = {
  usage: 'remove <host>',
  summary: 'Unregister an unused server and delete its stored key; the server is not changed',
  examples: ['./holdfast hosts remove 203.0.113.5-22', './holdfast hosts remove 203.0.113.5-22 --lost --reason "disk failure"'],
  options: [new Option('--lost', 'the server is permanently lost: abandon its data, after its node is removed'), reasonOption()],
  run: async (context, [host = ''], { lost, reason }) => {
    const api = new HoldfastApi(context);
    await api.DELETE('/v1/hosts/{host}', { params: { path: { host }, query: { ...(lost === true ? { lost: 'true' as const } : {}), ...(reason === undefined ? {} : { reason }) } } });
    context.document({ removed: host });
    context.print(`${host} was removed.\n`);
  },
};

export type HostView = components['schemas']['Host'];

const COLORS = { free: 'green', 'in-use': 'green', refused: 'red', unchecked: 'yellow' } as const;

const hostColumns = (context: CliContext): readonly Column<HostView>[] => [
  { header: 'host', cell: (row) => row.id },
  { header: 'user', cell: (row) => row.user },
  { header: 'status', cell: (row) => row.status, paint: (text, row) => context.paint(COLORS[row.status], text) },
  { header: 'machine', cell: (row) => row.machineId },
  { header: 'system', cell: (row) => [row.measured?.system, row.measured?.systemVersion].filter((word) => word !== undefined).join(' ') },
  { header: 'cpus', cell: (row) => row.measured?.cpuCount },
  { header: 'memory', cell: (row) => amount(context, row.measured?.memoryBytes) },
  { header: 'disk free', cell: (row) => amount(context, row.measured?.diskFreeBytes) },
  { header: 'problems', cell: (row) => row.problems.map(({ code }) => code).join(', ') },
  { header: 'zone', cell: (row) => row.zone },
  { header: 'labels', cell: (row) => showLabels(row.labels) },
];

const amount = (context: CliContext, bytes: number | undefined): string | number | undefined => (bytes !== undefined && context.atTerminal ? showBytes(bytes) : bytes);

/** Prints the result of a host check. */
const sayFindings = (context: CliContext, host: HostView): void => {
  if (host.ipAddress !== undefined) context.print(`${host.id} is reached at ${host.ipAddress}.\n`);
  if (host.jump?.fingerprint !== undefined) context.print(`Its jump host presents the host key ${host.jump.fingerprint}.\n`);
  if (host.fingerprint !== undefined) context.print(`${host.id} presents the host key ${host.fingerprint}.\n`);
  for (const { code, detail } of host.problems) context.print(`${context.paint('red', code)}: ${detail}\n`);
  if (host.problems.length === 0) context.print(`${host.id} can be used.\n`);
};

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

const listMachines: Leaf<{ all?: boolean }> = {
  usage: 'list',
  summary: 'List orphaned machines: those created after the backup that Holdfast was restored from',
  examples: ['./holdfast machines list', './holdfast machines list --all --json'],
  options: [new Option('--all', 'include kept and released machines')],
  run: async (context, _, { all }) => {
    const answer = await new HoldfastApi(context).GET('/v1/machines', { params: { query: all === true ? { all: 'true' } : {} } });
    context.rows(answer.items, COLUMNS, answer, 'There are no orphaned machines.');
  },
};

const keepMachine: Leaf<{ reason?: string }> = {
  usage: 'keep <machine>',
  summary: 'Keep an orphaned machine running unmanaged, and stop reporting it',
  examples: ['./holdfast machines keep cl-1f2e3d4c5b6a7988-n4 --reason "holds the orders"'],
  options: [reasonOption()],
  run: async (context, [machine = ''], { reason }) => {
    const api = new HoldfastApi(context);
    context.document(await api.POST('/v1/machines/{machine}/keep', { params: { path: { machine } }, body: reason === undefined ? {} : { reason } }));
    context.print(`${machine} stays as it is, without failover and backups. To move its data into a new cluster, see docs/how-to/recover-from-a-disaster.md.\n`);
  },
};

const releaseMachine: Leaf<{ confirm: string; reason?: string }> = {
  usage: 'release <machine>',
  summary: 'Release an orphaned machine: it is stopped within minutes, and deleted with its data after 72 hours',
  examples: ['./holdfast machines release cl-1f2e3d4c5b6a7988-n4 --confirm cl-1f2e3d4c5b6a7988-n4'],
  options: [new Option('--confirm <machine>', "the machine's id, to confirm").makeOptionMandatory(), reasonOption()],
  run: async (context, [machine = ''], { confirm, reason }) => {
    const api = new HoldfastApi(context);
    const body = { confirm, ...(reason === undefined ? {} : { reason }) };
    context.document(await api.POST('/v1/machines/{machine}/release', { params: { path: { machine } }, body }));
    context.print(`${machine} is released. To undo that before it is deleted: ./holdfast machines keep ${machine}\n`);
  },
};

export const addMachineCommands = (program: Command, running: Running): void => {
  const noun = program
    .command('machines')
    .summary('Orphaned machines: list, keep, release')
    .description('Orphaned machines, which the event store has no record of, such as after a restore: list, keep, release.');
  addLeaf(noun, running, listMachines);
  addLeaf(noun, running, keepMachine);
  addLeaf(noun, running, releaseMachine);
};
