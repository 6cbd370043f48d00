// The connections of one command, and what this computer remembers of the servers between commands.
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { messageOf } from '@holdfast/domain';
import { faultOfPrivateKey } from '@holdfast/infra/providers/ssh';
import type { CliContext } from '../context.js';
import { readKey } from '../hosts/index.js';
import { membersFile } from '../login/contexts-file.js';
import { malformed } from '../problem.js';
import { refused } from '../system/own-backup.js';
import type { Roster } from './roster.js';
import { isSamePlace, loginOf, Server, type Login } from './server.js';

export interface AccessOptions {
  readonly key?: string;
  readonly user?: string;
  readonly acceptKey?: readonly string[];
  readonly via?: string | undefined;
}

/** Holds no secret, and can be lost: `--via` and `--key` say the same. */
interface KnownInstallation {
  readonly id: string;
  readonly keyFile: string | undefined;
  readonly logins: readonly Login[];
}

export class Session {
  private readonly servers: Server[] = [];
  private readonly holders = new Map<string, Server>();

  private constructor(
    readonly context: CliContext,
    readonly options: AccessOptions,
    /** The installation that `via` belongs to, or else the only one. */
    readonly known: KnownInstallation | undefined,
    private readonly privateKey: string,
  ) {}

  static async run<T>(context: CliContext, options: AccessOptions, work: (session: Session) => Promise<T>): Promise<T> {
    const via = options.via === undefined ? undefined : loginOf(options.via);
    const found = readKnown(context).filter(({ logins }) => via === undefined || logins.some(({ host }) => host === via.host));
    if (via === undefined && found.length !== 1) {
      throw refused(
        'members-unknown',
        `This computer knows ${found.length === 0 ? 'no' : 'more than one'} Holdfast on three servers. Name a member: --via HOST`,
      );
    }
    const keyFile = options.key ?? found[0]?.keyFile;
    if (keyFile === undefined) throw malformed('Name the private key for SSH: --key FILE');
    const privateKey = await readKey(context, keyFile);
    const fault = faultOfPrivateKey(privateKey);
    if (fault !== undefined) throw refused('invalid-host-key', `The key for SSH cannot be used. ${fault}`);
    const session = new Session(context, { ...options, key: keyFile }, found[0], privateKey);
    try {
      return await work(session);
    } finally {
      await Promise.all(session.servers.map((server) => server.close()));
    }
  }

  /** Connects at first use. */
  to({ host, port, user, fingerprint }: Login): Server {
    const login = { host, port, user };
    const keys = [fingerprint, ...(this.options.acceptKey ?? [])];
    const open = this.servers.findLast(
      (server) => isSamePlace(server.login, login) && (fingerprint === undefined ? server.login.user === user : keys.includes(server.login.fingerprint)),
    );
    if (open !== undefined) return open;
    const known = readKnown(this.context)
      .flatMap(({ logins }) => logins)
      .find((each) => isSamePlace(each, login));
    const server = new Server({ ...login, fingerprint: fingerprint ?? known?.fingerprint }, this.privateKey, this.options.acceptKey ?? []);
    this.servers.push(server);
    return server;
  }

  /** Keeps other commands off these servers. The lock also shows two names of one server; host keys and machine ids do not, since clones share them. */
  async lock(servers: readonly Server[]): Promise<void> {
    for (const server of servers) {
      const token = randomUUID();
      const holder = await server.hold(token);
      const twin = this.holders.get(holder);
      if (twin !== undefined)
        throw refused('same-server', `${twin.host} and ${server.host} are the same server, whose loss would take two members. Name another one.`);
      if (holder !== token) throw refused('members-busy', `Another control-plane command is working on ${server.host}. Wait for it to end.`);
      this.holders.set(token, server);
    }
  }

  remember({ id, members }: Roster): void {
    const { key = '-' } = this.options;
    const logins = members.map(({ host, port, user, fingerprint }) => ({ host, port, user, fingerprint }));
    const others = readKnown(this.context).filter((other) => other.id !== id && !other.logins.some((one) => logins.some((login) => isSamePlace(one, login))));
    const file = membersFile(this.context.env);
    const draft = `${file}.${randomUUID()}`;
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    writeFileSync(draft, `${JSON.stringify([...others, { id, keyFile: key === '-' ? undefined : resolve(key), logins }], null, 2)}\n`, { flush: true });
    renameSync(draft, file);
  }
}

const readKnown = (context: CliContext): KnownInstallation[] => {
  const file = membersFile(context.env);
  try {
    return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as KnownInstallation[]).filter(({ logins }) => logins.length > 0) : [];
  } catch (error) {
    throw refused('members-unknown', `${file} cannot be used (${messageOf(error)}). Delete it, and name a member with --via and --key.`);
  }
};
