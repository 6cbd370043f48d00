import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { createSocket, type Socket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { LEASE_PORT, millisecondsIn } from './debian-leases.js';

/** The timeout of each attempt; UDP packets can be lost. */
const TRIES_MS = [200, 300, 300];
/** When the key is read again: after an answer without its signature, after a failure or silence, and otherwise. */
const READ_AGAIN_MS = { doubted: 2_000, failed: 30_000, read: 5 * 60_000 };

/** As in scripts/hmac.pl. */
const signed = (secret: string, text: string): Buffer => Buffer.from(`${text} ${createHmac('sha256', secret).update(text).digest('hex').slice(0, 32)}`);

/** Asks a lease server when it has granted a lease last. It is one small packet each way, and no connection to a database. */
export class LeaseProbe {
  private readonly socket: Socket;
  private key: { readonly name: string; readonly secret: string } | undefined;
  private lastRead: { readonly at: number; readonly outcome: 'failed' | 'read' } = { at: -Infinity, outcome: 'read' };

  /** @param readKey see `MachineLeases.watchKey`. Once it has returned a key, only signed answers count. No look waits for it. */
  constructor(
    private readonly address: string,
    private readonly readKey: () => Promise<string | undefined> = async () => undefined,
  ) {
    this.socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4').unref();
    // An unreachable machine is detected by the timeout.
    this.socket.on('error', () => undefined);
  }

  /** Returns the milliseconds since the last grant; undefined if the machine does not respond. */
  async look(): Promise<number | undefined> {
    this.refreshKey(this.lastRead.outcome);
    const nonce = randomBytes(8).toString('hex');
    for (const limitMs of TRIES_MS) {
      const answer = await this.ask(nonce, limitMs);
      if (answer !== undefined) return answer;
    }
    // During a flood, looks that name a replaced key get no answer at all.
    if (this.key !== undefined) this.refreshKey('failed');
    return undefined;
  }

  close(): void {
    this.socket.close();
  }

  /** A machine that cannot be asked keeps its key here, so that blocking SSH does not turn signatures off. */
  private refreshKey(reason: keyof typeof READ_AGAIN_MS): void {
    if (performance.now() - this.lastRead.at < READ_AGAIN_MS[reason]) return;
    this.lastRead = { at: Infinity, outcome: 'read' };
    this.readKey().then(
      (text) => {
        const [name, secret] = text?.split('_') ?? [];
        this.key = name === undefined || secret === undefined ? undefined : { name, secret };
        this.lastRead = { at: performance.now(), outcome: 'read' };
      },
      () => (this.lastRead = { at: performance.now(), outcome: 'failed' }),
    );
  }

  private ask(nonce: string, limitMs: number): Promise<number | undefined> {
    const { key } = this;
    return new Promise((resolve) => {
      const done = (answer?: number): void => {
        clearTimeout(timer);
        this.socket.off('message', onMessage);
        resolve(answer);
      };
      const onMessage = (message: Buffer): void => {
        const [age = '', of] = message.toString().split(' ');
        const grantedMsAgo = millisecondsIn(age);
        if (of !== nonce || grantedMsAgo === undefined) return;
        const right = key && signed(key.secret, `${age} ${nonce}`);
        if (right === undefined || (right.length === message.length && timingSafeEqual(right, message))) done(grantedMsAgo);
        // It is forged, or the key was replaced.
        else this.refreshKey('doubted');
      };
      const timer = setTimeout(done, limitMs);
      this.socket.on('message', onMessage);
      const question = key === undefined ? `look x ${nonce}` : signed(key.secret, `look ${key.name} ${nonce}`).toString();
      this.socket.send(question, LEASE_PORT, this.address, () => undefined);
    });
  }
}
