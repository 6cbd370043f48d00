import { randomUUID } from 'node:crypto';
import { ApiTokens, Sessions } from '@holdfast/infra/access';
import { ConfigurationError, readConfiguration, readHomeFile, refuseWhileRecovering, resolveHome } from '@holdfast/infra/configuration';
import { openStorage } from '@holdfast/infra/storage';
import { ensureNewestPostgresql, ensureTools, missingTools } from '@holdfast/infra/toolchain';
import { Option, type Command } from 'commander';
import { warnAboutContext } from '../client/target.js';
import { temporalPage } from '../client/temporal-page.js';
import { agree, type CliContext } from '../context.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { CliFailure, EXIT } from '../problem.js';
import { refuseDowngrade } from '../stack/downgrade.js';
import { startMachines } from '../stack/machines.js';
import { runsHere } from '../stack/parts.js';
import { checkService, installService, ownerOfTools, refuseHomeAsRoot, SERVICE, uninstallService } from '../stack/service.js';
import { stackPlaces, type StackPlaces } from '../stack/stack-places.js';
import { checkHomeIsWritable, refuseOnMember, Stack } from '../stack/stack.js';
import { warnOfUnwatched } from './down-warning.js';
import { warnOfSharedAccount } from './shared-account.js';
import { isOwnTokenFile, noteOwnToken, writeOwnToken } from './token-file.js';

/** For commands that start an installation, and suggest commands that are meant for it. */
export const withContextWarning = (leaf: Leaf<object>): Leaf<object> => ({
  ...leaf,
  run: (context, args, options) => leaf.run(context, args, options).finally(() => warnAboutContext(context)),
});

export const upCommand: Leaf<object> = withContextWarning({
  usage: 'up',
  summary: 'Start Holdfast on this computer, installing what is missing',
  examples: ['./holdfast up', './holdfast up --yes', 'HOLDFAST_API_PORT=8400 ./holdfast up'],
  run: async (context) => {
    const stack = await bringUp(context);
    const signIn = await signInLinkOf(stack);
    context.document({ home: stack.places.home, parts: await stack.status(), ...addresses(stack), signIn });
    await tellAddresses(context, stack, signIn);
  },
});

/** Returns no link when systemd runs the command: its output goes to the journal, and whoever reads the link is the administrator. */
export const signInLinkOf = async ({ places }: Stack): Promise<string | undefined> =>
  runsHere('api', places) && places.env['HOLDFAST_SERVICE'] === undefined ? createSignInLink(places) : undefined;

/** Does the work of `up`, without the final output. Idempotent: only parts that are not running are started. */
export const bringUp = async (context: CliContext): Promise<Stack> => {
  const stack = new Stack(context.env, context.repository, context.say);
  const { places } = stack;
  refuseWhileRecovering(places.home);
  refuseDowngrade(places);
  refuseOnMember(places);
  const { home, moved } = resolveHome(context.repository);
  if (moved !== undefined && places.home === home) context.say(moved);
  if (stack.isService) {
    // The service starts machines too, as its own user.
    await stack.start();
  } else {
    refuseHomeAsRoot(places);
    checkHomeIsWritable(places);
    await installTools(context, places.tools);
    // Databases come back after a reboot even when a part does not.
    const [parts, machines, servers] = await Promise.allSettled([stack.start(), startMachines(places), ensureNewestPostgresql(places.tools, context.say)]);
    if (servers.status === 'rejected') context.say(`PostgreSQL could not be downloaded, and is tried again when a cluster needs it: ${String(servers.reason)}`);
    if (machines.status === 'rejected') context.say(`Cluster machines were not started: ${String(machines.reason)}`);
    else if (machines.value > 0) context.say(`${machines.value} cluster machines running`);
    if (parts.status === 'rejected') throw parts.reason;
    if (machines.status === 'rejected') throw machines.reason;
  }
  if (runsHere('api', places)) await ensureAdminToken(places);
  warnOfSharedAccount(context, places.home);
  return stack;
};

const addresses = ({ places }: Stack): Record<string, string> => ({
  api: places.configuration.api.url,
  apiPages: `${places.configuration.api.url}/docs`,
  ...(places.configuration.temporal.ui === undefined ? {} : { temporalUi: places.configuration.temporal.ui }),
  tokenFile: places.configuration.tokenFile,
});

const tellAddresses = async (context: CliContext, stack: Stack, signIn: string | undefined): Promise<void> => {
  const { api, apiPages, temporalUi, tokenFile } = addresses(stack);
  const stuck = await temporalPage(context);
  context.print(
    [
      ...(signIn === undefined ? [] : [`Dashboard    ${signIn} (signs you in once, within 10 minutes)`]),
      `API          ${api}`,
      `API docs     ${apiPages}`,
      ...(temporalUi === undefined ? [] : [`Temporal     ${temporalUi}`]),
      ...(stuck === undefined ? [] : [`  stuck      ${stuck}`]),
      `Token        ${tokenFile} (of the first administrator)`,
      '',
      'Next: ./holdfast clusters deploy shop --engine postgresql --nodes 3   or   ./holdfast demo',
      '',
    ].join('\n'),
  );
};

export const installCommand: Leaf<{ token?: boolean }> = {
  usage: 'install',
  summary: 'Install missing programs without starting anything',
  examples: ['./holdfast install', './holdfast install --yes'],
  options: [new Option('--token', "also create the first administrator's token; the event store must be reachable")],
  run: async (context, _args, { token }) => {
    const places = stackPlaces(context.env, context.repository);
    const isLeftToService = ownerOfTools(places) !== undefined;
    if (!isLeftToService) {
      if (places.tools.startsWith(`${places.home}/`)) checkHomeIsWritable(places);
      await installTools(context, places.tools);
      await ensureNewestPostgresql(places.tools, context.say);
    }
    if (token === true) await ensureAdminToken(places, { replacesAny: true });
    context.document({ tools: places.tools });
    context.print(isLeftToService ? `Holdfast is built. ${SERVICE} installs missing programs when it starts.\n` : `Everything is installed: ${places.tools}\n`);
  },
};

/** Installs missing programs, after confirmation in a terminal. Throws ToolInstallFailed. */
export const installTools = async (context: CliContext, tools: string): Promise<void> => {
  const missing = missingTools(tools);
  if (missing.length === 0) return;
  if (!(await agree(context, `To be installed: ${missing.join('; ')}. Continue?`))) {
    throw new CliFailure(EXIT.failed, { title: 'Nothing was installed', code: 'not-confirmed', detail: 'Nothing was installed.' });
  }
  await ensureTools(tools, context.say);
};

/** For servers: the parts run as a systemd service, from boot on. */
export const addServiceCommands = (program: Command, running: Running): void => {
  const service = program
    .command('service')
    .summary('Run Holdfast as a systemd service that starts at boot')
    .description('Run Holdfast as a systemd service that starts at boot');
  addLeaf(service, running, installServiceCommand);
  addLeaf(service, running, uninstallCommand);
};

const installServiceCommand: Leaf<{ user?: string; docker?: boolean }> = {
  usage: 'install',
  summary: 'Install the service, enable it at boot, and start it',
  examples: ['sudo ./holdfast service install', 'sudo ./holdfast service install --docker'],
  options: [
    new Option('--user <name>', 'run Holdfast as this user (default: the owner of its state, or the system user holdfast)'),
    new Option('--docker', "let that user create Docker machines, which is equivalent to root access"),
  ],
  run: async (context, _args, { user, docker = false }) => {
    const stack = new Stack(context.env, context.repository, context.say);
    const { places } = stack;
    refuseWhileRecovering(places.home);
    refuseDowngrade(places);
    const runsAs = checkService(places, { ...(user === undefined ? {} : { user }), docker });
    if (ownerOfTools(places) === undefined) await installTools(context, places.tools);
    await stack.stop();
    await installService(places, runsAs, { docker });
    if (runsHere('api', places)) await ensureAdminToken(places);
    warnOfSharedAccount(context, places.home);
    context.document({ service: SERVICE, user: runsAs, home: places.home, tokenFile: places.configuration.tokenFile });
    context.print(`${SERVICE} runs Holdfast as ${runsAs}, and starts at every boot.\nNext: ./holdfast status   or   journalctl --unit ${SERVICE}\n`);
  },
};

const uninstallCommand: Leaf<object> = {
  usage: 'uninstall',
  summary: 'Stop Holdfast and remove the service; clusters and all state are kept',
  examples: ['sudo ./holdfast service uninstall'],
  run: async (context) => {
    const stack = new Stack(context.env, context.repository, context.say);
    if (stack.isService) await warnOfUnwatched(context, stack);
    const removed = await uninstallService();
    context.document({ service: SERVICE, removed });
    context.print(removed ? `${SERVICE} was removed. Clusters keep running.\nNext, as the user who ran it: ./holdfast up\n` : `There is no ${SERVICE}.\n`);
  },
};

/** Appears as the actor `token:admin` in facts that CLI commands cause. */
const ADMIN_NAME = 'admin';
const ADMIN_ACTOR = new RegExp(`^token:${ADMIN_NAME}(-\\d+)?$`);

/**
 * Ensures that the token file, readable only by its owner, holds a valid token. If it does not, creates an administrator token
 * with the first free name of `admin`, `admin-2`, … The database stores only the token's hash.
 * Throws ConfigurationError rather than replace a token that may be another server's, unless `replacesAny` is set.
 */
export const ensureAdminToken = async ({ env, repository }: StackPlaces, { replacesAny = false } = {}): Promise<'kept' | 'made'> => {
  // Reread the configuration: the event store's password may have been created after this process started.
  const { home, tokenFile, ...urls } = readConfiguration(env, repository);
  const storage = openStorage(urls, { maxConnections: 2 });
  try {
    const tokens = new ApiTokens(storage);
    await storage.migrate();
    const present = readHomeFile(home, tokenFile) ?? '';
    const known = await tokens.authenticate(present);
    if (known !== undefined) {
      // Another token, such as an agent's, must not turn into an administrator's when it expires.
      if (ADMIN_ACTOR.test(known.actor)) noteOwnToken({ home, tokenFile }, present);
      return 'kept';
    }
    if (present !== '' && !replacesAny && !isOwnTokenFile({ home, tokenFile })) {
      // If this command failed, systemd would stop all parts.
      if (env['HOLDFAST_SERVICE'] !== undefined) return 'kept';
      throw new ConfigurationError(
        `This installation does not accept the token in ${tokenFile}, which may be another server's and was not replaced: ` +
          'unset HOLDFAST_TOKEN_FILE, or remove the file, and repeat the command.',
      );
    }
    writeOwnToken({ home, tokenFile }, await createAdministrator(tokens));
    return 'made';
  } finally {
    await storage.close();
  }
};

/** Writes to the database, as `ensureAdminToken` does: the API's address may be that of a proxy that does not run yet. */
const createSignInLink = async ({ env, repository }: StackPlaces): Promise<string | undefined> => {
  const { home, tokenFile, publicUrl, api, ...urls } = readConfiguration(env, repository);
  const storage = openStorage(urls, { maxConnections: 2 });
  try {
    const token = await new ApiTokens(storage).authenticate(readHomeFile(home, tokenFile) ?? '');
    return token && `${publicUrl ?? api.url}/sign-in#code=${await new Sessions(storage).createLink(token, { actor: token.actor, correlationId: randomUUID() })}`;
  } finally {
    await storage.close();
  }
};

const createAdministrator = async (tokens: ApiTokens): Promise<string> => {
  const meta = { actor: 'system:cli', reason: 'The command line had no valid token.', correlationId: randomUUID() };
  for (let number = 1; ; number += 1) {
    const created = await tokens.create({ name: number === 1 ? ADMIN_NAME : `${ADMIN_NAME}-${number}` }, meta);
    if ('token' in created) return created.token;
  }
};
