import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  PROBE_TIMEOUT_MS,
  type EngineMonitor,
  type NodeProbe,
  type PasswordLogin,
  type PeerHealth,
  type ServerActivity,
  type ServerAddress,
} from '@holdfast/domain';
import { KeptProbe, PROBE_CONNECT_MS } from '../kit/kept-probe.js';
import { unlessSilent } from '../kit/node-errors.js';
import { DEFAULT_COPIES, RELEASE, type Settings } from './configuration.js';
import { verdictOn, warningsOn, type Observed } from './health.js';
import { controllerOf, copiesFor, SERVICE } from './layout.js';
import { brokerSettings } from './settings.js';
import { brokersOf, minimumsOf, movesOf, offsetsOf, ownIdOf, partitionsOf, quorumOf, unfenced } from './view.js';
import { Session, withSession } from './wire/session.js';

/** An election is over sooner. */
const NO_QUORUM_MS = 10_000;
/** A cluster with 10,000 partitions is surveyed every ten seconds. */
const PAUSE_MS_PER_PARTITION = 1;

interface Connected {
  readonly session: Session;
  readonly id: number;
  readonly settings: Settings;
}

const keptProbe = <T>(server: ServerAddress, login: PasswordLogin, ask: (connected: Connected) => Promise<T>, onBroken?: () => void): KeptProbe<Connected, T> =>
  new KeptProbe<Connected, T>(
    (work, broken) =>
      withSession(
        server,
        login,
        async (session) => {
          const id = await ownIdOf(session);
          const settings = await brokerSettings(session, id, { names: [RELEASE, DEFAULT_COPIES] });
          session.onBroken = broken;
          await work({ session, id, settings });
        },
        PROBE_CONNECT_MS,
      ),
    ask,
    { server, onBroken },
  );

type Surveyed = Omit<Observed, 'brokers'>;
const NO_QUORUM: Surveyed = { quorum: undefined, partitions: [], minimum: () => 1 };

/** Reads the quorum and the partitions on a connection of its own, since these requests can be slow while the broker is well. */
class Survey {
  private session: Session | undefined;
  private running: Promise<void> | undefined;
  private last: Surveyed | undefined;
  private dueAt = 0;
  private askedAt: number | undefined;
  private isClosed = false;

  constructor(
    private readonly node: ServerAddress,
    private readonly login: PasswordLogin,
  ) {}

  async latest(): Promise<Surveyed> {
    if (performance.now() >= this.dueAt)
      this.running ??= this.read()
        .catch(unlessSilent)
        .finally(() => (this.running = undefined));
    await Promise.race([this.running, sleep(this.last === undefined ? PROBE_CONNECT_MS : PROBE_TIMEOUT_MS / 2, undefined, { ref: false })]);
    if (this.last === undefined || performance.now() - (this.askedAt ?? Infinity) > NO_QUORUM_MS) this.last = NO_QUORUM;
    return this.last;
  }

  close(): void {
    this.isClosed = true;
    this.session?.close();
  }

  private async read(): Promise<void> {
    this.askedAt ??= performance.now();
    const session = (this.session = this.session?.isOpen ? this.session : await Session.open(this.node, this.login));
    if (this.isClosed) return session.close();
    const quorum = await quorumOf(session);
    const partitions = await partitionsOf(session, await movesOf(session));
    this.last = { quorum, partitions, minimum: await minimumsOf(session, partitions) };
    [this.askedAt, this.dueAt] = [undefined, performance.now() + partitions.length * PAUSE_MS_PER_PARTITION];
  }
}

const isListening = ({ machine, port }: ServerAddress): Promise<boolean> => {
  const socket = connect({ host: machine.address, port, timeout: PROBE_TIMEOUT_MS });
  return new Promise<boolean>((resolve) => {
    for (const event of ['connect', 'error', 'timeout']) socket.on(event, () => resolve(event === 'connect'));
  }).finally(() => socket.destroy());
};

export const probe = (node: ServerAddress, superuser: PasswordLogin, onBroken?: () => void): NodeProbe<PeerHealth> => {
  const survey = new Survey(node, superuser);
  const ask = async ({ session, id, settings }: Connected): Promise<PeerHealth> => {
    session.timeoutMs = 2 * PROBE_TIMEOUT_MS;
    const observed = { brokers: await brokersOf(session), ...(await survey.latest()) };
    const up = unfenced(observed.brokers);
    return {
      reachable: true,
      isServing: up.includes(id),
      ...verdictOn(observed),
      membersUp: up.length,
      isLeader: observed.quorum?.leader === id,
      warnings: warningsOn(observed),
      serverVersion: settings[RELEASE] ?? '',
      ...(Number(settings[DEFAULT_COPIES]) !== copiesFor(observed.brokers.length) && { pendingRestart: [DEFAULT_COPIES] }),
    };
  };
  const kept = keptProbe(node, superuser, ask, onBroken);
  return {
    look: async () => {
      const health = await kept.look();
      if (health.reachable || health.because !== 'down' || !(await isListening(controllerOf(node)))) return health as PeerHealth;
      return { reachable: false, because: 'starting', problem: `${node.name}: its broker is waiting for the quorum or recovering its logs.` };
    },
    close: () => {
      kept.close();
      survey.close();
    },
  };
};

/** Writes are the messages added to the partitions that the node leads. Kafka's protocol does not tell the number of connections. */
export const MONITOR: EngineMonitor = {
  service: SERVICE,
  probe: (node, superuser) => {
    let [writes, before] = [0, new Map<string, number>()];
    return keptProbe(node, superuser, async ({ session, id, settings }): Promise<ServerActivity> => {
      const ends = await offsetsOf(
        session,
        (await partitionsOf(session, [])).filter(({ leader, isInternal }) => leader === id && !isInternal),
        'next',
      );
      for (const [key, end] of ends) writes += Math.max(0, end - (before.get(key) ?? end));
      before = ends;
      return { version: settings[RELEASE] ?? '', connections: NaN, connectionsMax: NaN, writes };
    });
  },
};
