// SCRAM-SHA-512 (RFC 5802), with which clients log in.
import { createHash, createHmac, pbkdf2, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import type { PasswordLogin, ServerAddress } from '@holdfast/domain';
import { AUTHENTICATE, CODES } from './requests.js';
import { KafkaRefused, Session } from './session.js';

/** Kafka stores no hash with more. */
const ITERATIONS_MAX = 16_384;

export const saltedPassword = (password: string, salt: Buffer, iterations: number): Promise<Buffer> =>
  promisify(pbkdf2)(password, salt, iterations, 64, 'sha512');

const hmac = (key: Buffer, message: string): Buffer => createHmac('sha512', key).update(message).digest();

/** Kafka shows no hashes, so only a login tells whether it has a password. TLS has already proven the server. */
export const acceptsLogin = async (node: ServerAddress, { user, password }: PasswordLogin): Promise<boolean> => {
  const session = new Session(node);
  const say = async (message: string): Promise<string> => (await session.ask(AUTHENTICATE, { token: Buffer.from(message) })).token.toString();
  try {
    await session.choose('SCRAM-SHA-512');
    const greeting = `n=${user},r=${randomBytes(18).toString('hex')}`;
    const challenge = await say(`n,,${greeting}`);
    const [nonce, salt = '', iterations] = challenge.split(',').map((part) => part.slice(2));
    const key = hmac(await saltedPassword(password, Buffer.from(salt, 'base64'), Math.min(Number(iterations), ITERATIONS_MAX)), 'Client Key');
    const reply = `c=biws,r=${nonce}`;
    const signature = hmac(createHash('sha512').update(key).digest(), `${greeting},${challenge},${reply}`);
    await say(`${reply},p=${Buffer.from(key.map((byte, at) => byte ^ signature.readUInt8(at))).toString('base64')}`);
    return true;
  } catch (error) {
    if (error instanceof KafkaRefused && error.errorCode === CODES.loginFailed) return false;
    throw error;
  } finally {
    session.close();
  }
};
