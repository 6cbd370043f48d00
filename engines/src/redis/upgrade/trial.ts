// Gives an empty server of the new version what a node has besides its keys.
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { SOCKET_UNREACHABLE_CODES } from '@holdfast/infra/networks';
import { waitFor } from '@holdfast/infra/waiting';
import { fieldOf, LOG_TAIL_LINES, ServerDidNotStart } from '../../kit/node-errors.js';
import { peoplesParametersOf } from '../../kit/own-parameters.js';
import { librariesOn } from '../functions.js';
import { LAYOUT, pathOn } from '../layout.js';
import { withSession } from '../session.js';
import { commands } from '../settings.js';
import { nameIn, wordsIn } from '../users.js';

const TRIAL = 'upgrade-trial';
const TIMEOUT_MS = 60_000;
/** The server then ends by itself, in case its worker has died. */
const LIFE_SECONDS = 3_600;

export const TRIAL_FIX = 'Change or remove them, and try again.';

interface Trial {
  /** Whose functions, users and parameters are tried. */
  readonly of: EngineNode;
  /** Whose machine has `program`, the new server. */
  readonly on: EngineNode;
  readonly program: string;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
}

type Definition = readonly [title: string, command: readonly string[]];

/** Returns each definition that the new version rejects, with its error. */
export const tryDefinitions = async (trial: Trial): Promise<string[]> => {
  const definitions = await definitionsOf(trial);
  const [{ machine }, ending] = [trial.on, new AbortController()];
  await machine.removePath(TRIAL);
  await machine.run({ argv: ['mkdir', '-m', '700', pathOn(trial.on, TRIAL)], timeoutMs: TIMEOUT_MS });
  const signal = AbortSignal.any([trial.signal, ending.signal]);
  const serving = serve({ ...trial, signal });
  try {
    await Promise.race([serving, awaitServer({ ...trial, signal })]);
    const rejected: string[] = [];
    for (const [title, command] of definitions) {
      trial.signal.throwIfAborted();
      const [reply = ''] = (await send(trial.on, command)).split('\r\n');
      if (!/^[+$]/.test(reply)) rejected.push(`${title}: ${reply.slice(1) || 'the server closed the connection'}`);
    }
    return rejected;
  } finally {
    ending.abort();
    await Promise.allSettled([serving]);
    await machine.removePath(TRIAL);
  }
};

const definitionsOf = ({ of, credentials }: Trial): Promise<Definition[]> =>
  withSession(of, credentials.superuser, async (session) => {
    const libraries = (await librariesOn(session)).map(String);
    const users = (await session.ask('ACL', 'LIST')) as string[];
    const parameters = Object.entries(await peoplesParametersOf(of, LAYOUT.parameters));
    const rulesIn = (line: string): string[] => wordsIn(line).filter((word, at) => at > 1 && !word.startsWith('#'));
    return [
      ...libraries.map((code): Definition => [`library ${/name=(\S+)/i.exec(code)?.[1]}`, ['FUNCTION', 'LOAD', code]]),
      // Under another name, since the trial itself is the user `default`.
      ...users.map((line): Definition => [`user ${nameIn(line)}`, ['ACL', 'SETUSER', `trial-${nameIn(line)}`, ...rulesIn(line)]]),
      ...parameters.flatMap(([name, value]): Definition[] => (value === null ? [] : [[`parameter ${name}`, ['CONFIG', 'SET', name, value]]])),
    ];
  });

const send = ({ machine }: EngineNode, command: readonly string[]): Promise<string> =>
  machine.exchange(`${TRIAL}/trial.sock`, commands([command, ['QUIT']]), TIMEOUT_MS);

/** Rejects when the server ends. It is no service, which would outlast an abandoned upgrade. */
const serve = async ({ on, program, signal }: Trial): Promise<never> => {
  const options = ['--port', '0', '--dir', pathOn(on, TRIAL), '--unixsocket', 'trial.sock', '--save', '', '--loglevel', 'warning'];
  const argv = ['timeout', '--foreground', String(LIFE_SECONDS), program, ...options] as const;
  const { stdout, stderr } = await on.machine.exec({ argv, timeoutMs: LIFE_SECONDS * 1000, signal });
  throw new ServerDidNotStart(on.name, 'the new version does not start.', `${stdout}${stderr}`.trim().split('\n').slice(-LOG_TAIL_LINES));
};

const awaitServer = async ({ on, signal }: Trial): Promise<void> => {
  const look = (): Promise<string | undefined> =>
    send(on, ['PING']).catch((error: unknown) => {
      if (SOCKET_UNREACHABLE_CODES.includes(fieldOf(error, 'code'))) return undefined;
      throw error;
    });
  const onTimeout = (): Error => new ServerDidNotStart(on.name, 'the new version does not answer.');
  await waitFor(look, { timeoutMs: TIMEOUT_MS, intervalMs: 50, signal, onTimeout });
};
