import { spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Transform } from 'node:stream';
import { Option, type Command } from 'commander';
import type { ClientCommand, ClientUse } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { findSoftware } from '@holdfast/engines/programs';
import { findProgram, isExecutable, runProgram } from '@holdfast/infra/toolchain';
import { HoldfastApi } from '../client/holdfast-api.js';
import { readCredentials, whoseOptions, type Credentials, type Whose } from '../clusters/credentials.js';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT, type ExitCode } from '../problem.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { refuseToolsAsRoot } from '../stack/service.js';
import { stackPlaces } from '../stack/stack-places.js';
import { planMysqlDump } from './mysql-dump.js';

type Purpose = 'session' | 'dump';
type Server = Pick<Credentials, 'engine' | 'version'>;

/** Throws CliFailure if the engine has no client for the purpose. */
const useOf = (cluster: string, engine: string, purpose: Purpose): ClientUse => {
  const use = traitsOf(engine).client[purpose];
  if (use === undefined && purpose === 'session') {
    const detail = `Holdfast has no interactive client for ${engine}. Connect with a client of your own.`;
    throw new CliFailure(EXIT.refused, { title: 'No client', code: 'no-client', detail }, `./holdfast credentials show ${cluster} --snippet`);
  }
  if (use === undefined) throw new CliFailure(EXIT.refused, { title: 'No dump', code: 'no-dump', detail: `${engine} has no client that dumps data.` });
  return use;
};

/**
 * Returns the path of the installed client if it suits the server, otherwise of the client that nodes of this version use, which is fetched if it is missing.
 */
export const locate = async ({ engine, version }: Server, use: ClientUse, { programs }: ClientCommand, context: CliContext): Promise<string> => {
  for (const program of programs) {
    const own = findProgram(program, context.env);
    if (own !== undefined && (use.fits === undefined || use.fits((await runProgram([own, '--version'], { timeoutMs: 20_000 })).text, version))) return own;
  }
  // The programs that Holdfast fetches are built for Linux.
  if (process.platform !== 'linux') throw missing(`This needs ${programs.join(' or ')} for ${engine} ${version} on the PATH.`);
  refuseToolsAsRoot(stackPlaces(context.env, context.repository));
  const { tools } = context.configuration();
  for (const [software, wanted] of use.sources(version)) {
    const { binDirectory } = await findSoftware(software, wanted, tools, context.say);
    const found = programs.map((program) => join(binDirectory, program)).find(isExecutable);
    if (found !== undefined) return found;
  }
  throw missing(`No ${programs.join(' or ')} for ${engine} ${version} is installed on this computer, and none can be downloaded.`);
};

const missing = (detail: string): CliFailure => new CliFailure(EXIT.failed, { title: 'A program is missing', code: 'tool-missing', detail }, 'Install it, and run this again.');

type Target = Whose & { readonly inspection?: string };

const targetOptions = (): Option[] => [
  ...whoseOptions(),
  new Option(
    '--inspection <node>',
    'the read-only server that ./holdfast nodes inspect has started on this node; "backup" for the one from ./holdfast backups inspect',
  ),
];

const inspectionAddress = async (context: CliContext, cluster: string, node: string): Promise<{ host: string; port: number }> => {
  const api = new HoldfastApi(context);
  if (node === 'backup') {
    const { inspection } = await api.GET('/v1/clusters/{cluster}/backups', { params: { path: { cluster } } });
    if (inspection !== undefined) return { host: inspection.host, port: inspection.port };
    throw new CliFailure(EXIT.refused, { title: 'No inspection', code: 'no-inspection', detail: `No backup of ${cluster} is being inspected.` }, `./holdfast backups inspect ${cluster} --at TIME --wait`);
  }
  const { nodes } = await api.GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });
  const { address: host, inspectionPort: port } = nodes.find(({ id, name }) => id === node || name === node) ?? {};
  if (host !== undefined && port !== undefined) return { host, port };
  throw new CliFailure(EXIT.refused, { title: 'No inspection', code: 'no-inspection', detail: `Cluster ${cluster} has no inspection on ${node}.` }, `./holdfast nodes inspect ${node} --wait`);
};

const run = async (context: CliContext, [cluster = '', ...more]: readonly string[], purpose: Purpose, whose: Target): Promise<ExitCode> => {
  const address = whose.inspection === undefined ? {} : await inspectionAddress(context, cluster, whose.inspection);
  const credentials = { ...(await readCredentials(context, cluster, whose)), ...address };
  const { engine, database = '', authorityFile, seeds } = credentials;
  const use = useOf(cluster, engine, purpose);
  const client = use.command({ ...credentials, database, authorityFile, isSeed: seeds !== undefined });
  const program = await locate(credentials, use, client, context);
  const plan = purpose === 'dump' ? await planMysqlDump(context, credentials, more) : undefined;
  // Without a password from Holdfast, the client takes that of the caller's environment.
  const env = Object.fromEntries(Object.entries(client.env).filter(([, value]) => value !== ''));
  const code = await start(context, program, [...(plan?.options ?? []), ...client.argv, ...more], { ...context.env, ...env }, plan?.filter);
  plan?.finish(code === EXIT.ok);
  return code;
};

/** Starts the program in this terminal. Ctrl-C is handled by the program. */
const start = (context: CliContext, program: string, argv: readonly string[], env: NodeJS.ProcessEnv, filter?: Transform): Promise<ExitCode> =>
  new Promise((resolve, reject) => {
    const { streams } = context;
    const hasTerminal = streams.out === process.stdout;
    const child = spawn(program, argv, { env, stdio: hasTerminal ? ['inherit', filter ? 'pipe' : 'inherit', 'inherit'] : 'pipe' });
    const output = filter ? child.stdout?.pipe(filter) : child.stdout;
    if (hasTerminal) output?.pipe(process.stdout, { end: false });
    else {
      // The program may end before it has read everything.
      child.stdin?.on('error', () => undefined);
      if (child.stdin !== null) streams.in.pipe(child.stdin);
      output?.setEncoding('utf8').on('data', (piece: string) => streams.out.write(piece));
      child.stderr?.on('data', (piece: Buffer) => streams.err.write(piece.toString()));
    }
    const leaveToChild = (): void => undefined;
    process.on('SIGINT', leaveToChild);
    child.once('error', reject);
    child.once('close', (code) => {
      process.removeListener('SIGINT', leaveToChild);
      const end = (): void => resolve(code === 0 ? EXIT.ok : EXIT.failed);
      if (filter?.readableEnded === false) filter.once('end', end);
      else end();
    });
  });

const openSession: Leaf<Target> = {
  usage: 'psql <cluster> [arguments...]',
  summary: "Connect with the engine's own client: psql, mysql, mariadb, valkey-cli or redis-cli",
  examples: ['./holdfast psql shop', './holdfast psql shop -- -c "select count(*) from orders"', './holdfast psql shop --user reports --database statistics', './holdfast psql cache -- PING'],
  options: targetOptions(),
  run: (context, args, whose) => run(context, args, 'session', whose),
};

const dumpDatabase: Leaf<Target> = {
  usage: 'dump <cluster> [arguments...]',
  summary: 'Write the database to standard output, with the pg_dump, mysqldump or mariadb-dump that matches the server',
  examples: ['./holdfast dump shop > shop.sql', './holdfast dump shop --read-only -- --format=custom > shop.dump'],
  options: targetOptions(),
  run: (context, args, whose) => run(context, args, 'dump', whose),
};

export const addDatabaseCommands = (program: Command, running: Running): void => {
  addLeaf(program, running, openSession);
  addLeaf(program, running, dumpDatabase);
};
