import { Command, CommanderError } from 'commander';
import { showFault } from './apply/file-faults.js';
import { cliVersion } from './client/version.js';
import { inScope, type Streams } from './context.js';
import { addAliases } from './grammar/aliases.js';
import { commonOptions, splitLeadingOptions } from './grammar/common-options.js';
import { addOverview, arrangeHelp, isInOverview } from './grammar/help-sections.js';
import { addLeaf, type Leaf, type Running } from './leaf.js';
import { escapeLine, escapeLines, toSafeJson } from './output/format.js';
import { CliFailure, EXIT, malformed, type ExitCode, type Problem } from './problem.js';
import { refuseUnavailable } from './system/availability.js';
import { commandName } from './system/command-name.js';

/**
 * Runs one command line and returns its exit code; never throws. With `--json` among the arguments standard output gets one
 * document, also for a failure.
 */
export const run = async (words: readonly string[], streams: Streams): Promise<ExitCode> => {
  const { leading, argv } = splitLeadingOptions(words);
  const json = leading.json === true || argv.includes('--json');
  const running: Running = { streams, exitCode: EXIT.ok, project: leading.project, context: leading.context, leading };
  const complaints: string[] = [];
  const program = newProgram(streams, complaints);
  try {
    if (words[0] === '__complete') return await complete(words.slice(1), streams);
    refuseUnavailable(argv);
    await addCommands(program, running, argv);
    await program.parseAsync(withoutAlias(argv), { from: 'user' });
    return running.exitCode;
  } catch (thrown) {
    // A command group without a subcommand prints its help.
    if (thrown instanceof CommanderError && thrown.code === 'commander.help') {
      streams.out.write(commandName.inText(complaints.join('')));
      return EXIT.ok;
    }
    const failure = thrown instanceof CommanderError ? fromCommander(thrown, complaints) : toFailure(thrown);
    if (failure === undefined) return EXIT.ok;
    reportFailure(failure, running, json);
    return failure.exitCode;
  }
};

const newProgram = (streams: Streams, complaints: string[]): Command =>
  new Command('holdfast')
    .description('Holdfast deploys and operates database clusters.')
    .version(cliVersion(), '--version')
    // In `clusters deploy --version 18`, the option belongs to the subcommand.
    .enablePositionalOptions()
    .exitOverride()
    .configureOutput({ writeOut: (text) => streams.out.write(commandName.inText(text)), writeErr: (text) => complaints.push(text) })
    .showSuggestionAfterError(true);

/** The commands that a command line beginning with `argv` can reach; all of them without it. Runs nothing. */
export const commandTree = async (streams: Streams, argv?: readonly string[]): Promise<Command> => {
  const program = newProgram(streams, []);
  await addCommands(program, { streams, exitCode: EXIT.ok }, argv);
  return program;
};

/** Answers a completion script: `words` is the command line up to the cursor. */
const complete = async (words: readonly string[], streams: Streams): Promise<ExitCode> => {
  const { printCandidates } = await import('./completion/candidates.js');
  await printCandidates(await commandTree(streams, splitLeadingOptions(words.slice(0, -1)).argv), words, streams);
  return EXIT.ok;
};

/** `backups restore … --inspect` and `… --in-place` are operations of their own, with other options. */
const withoutAlias = (argv: readonly string[]): string[] => {
  const verb = argv[0] === 'backups' && argv[1] === 'restore' ? ['inspect', 'in-place'].find((each) => argv.includes(`--${each}`)) : undefined;
  return verb === undefined ? [...argv] : argv.with(1, verb).filter((word) => word !== `--${verb}`);
};

/** Help and version are not failures; everything else that commander throws is a malformed command. */
const fromCommander = (error: CommanderError, complaints: readonly string[]): CliFailure | undefined => {
  if (error.exitCode === 0) return undefined;
  return malformed(complaints.join('').replace(/^error: /, '').trim());
};

/** `verb`: the second word of the command line. */
type AddCommands = (program: Command, running: Running, verb?: string) => void | Promise<void>;

/** A group of one command without a noun. */
const single =
  <Options>(leaf: Leaf<Options>): AddCommands =>
  (program, running) =>
    void addLeaf(program, running, leaf);

/** Groups of commands, with the words that their commands begin with. Their places in the help are in grammar/help-sections.ts. */
const GROUPS: readonly { readonly words: readonly string[]; readonly load: () => Promise<AddCommands> }[] = [
  { words: ['demo'], load: async () => single((await import('./demo/demo.js')).demoCommand) },
  { words: ['up'], load: async () => single((await import('./system/up.js')).upCommand) },
  { words: ['down'], load: async () => single((await import('./system/parts.js')).downCommand) },
  { words: ['status'], load: async () => single((await import('./system/parts.js')).statusCommand) },
  { words: ['logs'], load: async () => single((await import('./system/parts.js')).logsCommand) },
  { words: ['reset'], load: async () => single((await import('./system/parts.js')).resetCommand) },
  { words: ['doctor'], load: async () => single((await import('./system/doctor.js')).doctorCommand) },
  { words: ['install'], load: async () => single((await import('./system/up.js')).installCommand) },
  { words: ['service'], load: async () => (await import('./system/up.js')).addServiceCommands },
  { words: ['control-plane'], load: async () => (await import('./spread/index.js')).addControlPlaneCommands },
  { words: ['recover'], load: async () => single((await import('./system/recover.js')).recoverCommand) },
  { words: ['event-store'], load: async () => (await import('./system/event-store.js')).addEventStoreCommands },
  { words: ['secrets'], load: async () => (await import('./secrets/index.js')).addSecretCommands },
  { words: ['catalogue'], load: async () => (await import('./catalogue/index.js')).addCatalogueCommands },
  { words: ['clusters'], load: async () => (await import('./clusters/index.js')).addClusterCommands },
  { words: ['apply'], load: async () => single((await import('./apply/index.js')).applyCommand) },
  { words: ['nodes'], load: async () => (await import('./clusters/index.js')).addNodeCommands },
  { words: ['migrations'], load: async () => (await import('./migrations/index.js')).addMigrationCommands },
  { words: ['drills'], load: async () => (await import('./drills/index.js')).addDrillCommands },
  { words: ['rows'], load: async () => (await import('./rows/index.js')).addRowCommands },
  { words: ['standbys'], load: async () => (await import('./standbys/index.js')).addStandbyCommands },
  { words: ['backups'], load: async () => (await import('./backups/index.js')).addBackupCommands },
  { words: ['alerts'], load: async () => (await import('./alerts/index.js')).addAlertCommands },
  { words: ['what-if'], load: async () => single((await import('./what-if/index.js')).whatIfCommand) },
  { words: ['costs'], load: async () => (await import('./costs/index.js')).addCostCommands },
  { words: ['accounts'], load: async () => (await import('./accounts/index.js')).addAccountCommands },
  { words: ['selftest'], load: async () => single((await import('./selftest/index.js')).selftestCommand) },
  { words: ['hosts'], load: async () => (await import('./hosts/index.js')).addHostCommands },
  { words: ['machines'], load: async () => (await import('./hosts/index.js')).addMachineCommands },
  { words: ['images'], load: async () => (await import('./images/index.js')).addImageCommands },
  { words: ['operations'], load: async () => (await import('./operations/index.js')).addOperationCommands },
  { words: ['proposals'], load: async () => (await import('./proposals/index.js')).addProposalCommands },
  { words: ['audit'], load: async () => (await import('./facts/audit.js')).addAuditCommands },
  { words: ['facts'], load: async () => (await import('./facts/index.js')).addFactCommands },
  { words: ['access'], load: async () => (await import('./operations/request-operation.js')).addAccessCommands },
  { words: ['credentials'], load: async () => (await import('./clusters/credentials.js')).addCredentialCommands },
  { words: ['databases'], load: async () => (await import('./sql/objects.js')).addDatabasesCommands },
  { words: ['schema'], load: async () => (await import('./sql/schema.js')).addSchemaCommands },
  { words: ['users'], load: async () => (await import('./sql/objects.js')).addUsersCommands },
  { words: ['queries'], load: async () => (await import('./sql/queries.js')).addQueriesCommands },
  { words: ['psql', 'dump'], load: async () => (await import('./database/index.js')).addDatabaseCommands },
  { words: ['projects', 'members', 'service-accounts', 'sessions'], load: async () => (await import('./people/index.js')).addPeopleCommands },
  { words: ['tokens'], load: async () => (await import('./tokens/index.js')).addTokenCommands },
  { words: ['projections'], load: async () => (await import('./facts/rebuild.js')).addProjectionCommands },
  { words: ['login', 'logout', 'whoami'], load: async () => (await import('./login/index.js')).addLoginCommands },
  { words: ['context', 'contexts'], load: async () => (await import('./login/context-commands.js')).addContextCommands },
  { words: ['mcp'], load: async () => single((await import('./mcp/index.js')).mcpCommand) },
  { words: ['completion'], load: async () => (await import('./completion/index.js')).addCompletionCommand },
  { words: ['help'], load: async () => (await import('./help-topics.js')).addHelpTopics },
];

/**
 * Adds the group that the command line names, since loading all of them takes longer than most commands run; without `argv`, all. The help and the
 * suggestions for an unknown command get only the names of the others.
 */
const addCommands = async (program: Command, running: Running, argv: readonly string[] | undefined): Promise<void> => {
  const word = argv?.find((each) => each !== 'help' && GROUPS.some(({ words }) => words.includes(each)));
  const isDirect = word !== undefined && word === argv?.[0];
  const wanted = GROUPS.filter(({ words }) => argv === undefined || words.includes(word ?? '') || (!isDirect && !words.some(isInOverview)));
  const groups = await Promise.all(wanted.map(({ load }) => load()));
  for (const add of groups) await add(program, running, isDirect ? argv[1] : undefined);
  if (!isDirect) addOverview(program, GROUPS.filter((group) => !wanted.includes(group)).flatMap(({ words }) => words));
  for (const option of commonOptions()) program.addOption(option);
  addAliases(program);
  arrangeHelp(program);
};

/** Errors whose messages say what to do. They are matched by name, because most commands need not load the modules that define them. */
const KNOWN: Readonly<Record<string, readonly [exitCode: 1 | 2, code: string, title: string]>> = {
  EventStoreUnavailable: [EXIT.failed, 'event-store-unavailable', 'The event store cannot be used'],
  CopyRefused: [EXIT.refused, 'copy-refused', 'The events cannot be copied'],
  ConfigurationError: [EXIT.refused, 'malformed-configuration', 'The configuration is malformed'],
  RecoveryNotConfirmed: [EXIT.refused, 'recovery-not-confirmed', 'The recovery is not confirmed'],
  InstallationMoved: [EXIT.refused, 'installation-moved', 'The installation has moved'],
  KeyFileError: [EXIT.failed, 'key-file-unusable', 'A key file cannot be used'],
  KeyServiceFailed: [EXIT.failed, 'key-service-failed', 'The key service cannot be used'],
  PortInUse: [EXIT.failed, 'port-in-use', 'A port is in use'],
  PartNotReady: [EXIT.failed, 'part-not-ready', 'A service did not start'],
  ServiceFailure: [EXIT.failed, 'service-failed', 'The service cannot be installed, started or stopped'],
  ToolInstallFailed: [EXIT.failed, 'tool-missing', 'A program could not be installed'],
  SoftwareNotAvailable: [EXIT.failed, 'tool-missing', 'A program is not available here'],
  NotPackageSources: [EXIT.refused, 'not-package-sources', 'The package sources file is invalid'],
  NotADownload: [EXIT.refused, 'not-a-download', 'No such version of an engine'],
  DockerUnavailable: [EXIT.failed, 'docker-unavailable', 'Docker is unreachable'],
};

/** Converts a thrown value to a CliFailure with a stable code. */
const toFailure = (thrown: unknown): CliFailure => {
  if (thrown instanceof CliFailure) return thrown;
  const error = thrown instanceof Error ? thrown : new Error(String(thrown));
  const [exitCode, code, title] = KNOWN[error.name] ?? [EXIT.failed, 'unexpected', 'Something unexpected went wrong'];
  return new CliFailure(exitCode, { title, code, detail: error.message });
};

/** Prints the failure to standard error, or with `json` as a problem document to standard output. */
const reportFailure = (failure: CliFailure, { streams, ...scope }: Running, json: boolean): void => {
  if (json) {
    streams.out.write(`${toSafeJson(commandName.inDocument(JSON.parse(inScope(scope, toSafeJson(withNext(failure))))))}\n`);
    return;
  }
  const { problem } = failure;
  const errors = problem.errors ?? [];
  // With several errors, `detail` only concatenates them, so print the title and then each error.
  const say = (line: string): unknown => streams.err.write(`${commandName.inText(inScope(scope, line))}\n`);
  say(`holdfast: ${escapeLines((errors.length > 1 ? undefined : problem.detail) ?? problem.title)}`);
  if (errors.length > 1) {
    for (const fault of errors) say(`  ${escapeLine(showFault(fault))}`);
  }
  if (problem.code !== 'unexpected' && problem.code !== 'malformed-command') say(`  code: ${escapeLine(problem.code)}`);
  if (failure.next !== undefined) say(`  ${escapeLine(failure.next)}`);
};

const withNext = ({ problem, next }: CliFailure): Problem => (next === undefined ? problem : { ...problem, next });
