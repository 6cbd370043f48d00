// The server's `meta.db`: one Protocol Buffers message, `Data` of InfluxDB's services/meta/internal/meta.proto.
// A server without users lets anybody create the first, so Holdfast's user is put into this file before the server starts.
import type { PasswordLogin } from '@holdfast/domain';

type Field = readonly [number: number, value: bigint | Buffer];

const DATA = { term: 1, index: 2, clusterId: 3, database: 5, user: 6, maxNodeId: 7, maxShardGroupId: 8, maxShardId: 9 } as const;
const USER = { name: 1, hash: 2, isAdmin: 3 } as const;
const POLICY_OF_DATABASE = 3;
const SUBSCRIPTION_OF_POLICY = 6;
const [NUMBER, BYTES] = [0n, 2n];
/** The passwords are long and random, so a slow hash would add nothing. */
const BCRYPT_COST = 4;
const MATCHES_NO_PASSWORD = Buffer.from('!');

export class MetadataDamaged extends Error {
  override readonly name = 'MetadataDamaged';
  constructor(offset: number) {
    super(`meta.db cannot be read at byte ${offset} of a message.`);
  }
}

const varint = (value: bigint): number[] => (value < 128n ? [Number(value)] : [Number(value & 127n) | 128, ...varint(value >> 7n)]);

const encode = (fields: readonly Field[]): Buffer =>
  Buffer.concat(
    fields.flatMap(([number, value]) => {
      const head = (kind: bigint, amount: bigint): Buffer => Buffer.from([...varint((BigInt(number) << 3n) | kind), ...varint(amount)]);
      return typeof value === 'bigint' ? [head(NUMBER, value)] : [head(BYTES, BigInt(value.length)), value];
    }),
  );

const decode = (message: Field[1]): Field[] => {
  if (typeof message === 'bigint' || message.length === 0) throw new MetadataDamaged(0);
  let offset = 0;
  const nextVarint = (): bigint => {
    for (let value = 0n, shift = 0n; offset < message.length && shift < 64n; shift += 7n) {
      const byte = message.readUInt8(offset++);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
    throw new MetadataDamaged(offset);
  };
  const fields: Field[] = [];
  while (offset < message.length) {
    const [key, amount] = [nextVarint(), nextVarint()];
    const [number, kind] = [Number(key >> 3n), key & 7n];
    if (number === 0 || (kind !== NUMBER && (kind !== BYTES || amount > message.length - offset))) throw new MetadataDamaged(offset);
    fields.push([number, kind === NUMBER ? amount : message.subarray(offset, (offset += Number(amount)))]);
  }
  return fields;
};

/** Changes each nested message with this number. */
const within = (fields: readonly Field[], number: number, change: (nested: Field[]) => Field[]): Field[] =>
  fields.map((field) => (field[0] === number ? [number, encode(change(decode(field[1])))] : field));

const without = (fields: readonly Field[], number: number): Field[] => fields.filter((field) => field[0] !== number);

const nameOf = (user: readonly Field[]): string => String(new Map(user).get(USER.name));

const userField = async ({ user, password }: PasswordLogin, isAdmin: boolean): Promise<Field> => {
  const { hash } = await import('bcryptjs');
  const fields: Field[] = [
    [USER.name, Buffer.from(user)],
    [USER.hash, Buffer.from(await hash(password, BCRYPT_COST))],
    [USER.isAdmin, isAdmin ? 1n : 0n],
  ];
  return [DATA.user, encode(fields)];
};

const withSuperuser = async (data: readonly Field[], superuser: PasswordLogin): Promise<Buffer> =>
  encode([...data.filter(([number, value]) => number !== DATA.user || nameOf(decode(value)) !== superuser.user), await userField(superuser, true)]);

/** @param others get no privileges here. The server would take longer to hash their passwords than to start. */
export const firstMetadata = async (superuser: PasswordLogin, others: readonly PasswordLogin[]): Promise<Buffer> => {
  const zeros = [DATA.term, DATA.clusterId, DATA.maxNodeId, DATA.maxShardGroupId, DATA.maxShardId].map((number): Field => [number, 0n]);
  return withSuperuser([...zeros, [DATA.index, 1n], ...(await Promise.all(others.map((login) => userField(login, false))))], superuser);
};

/**
 * A backup's metadata for another cluster. Subscriptions are removed, since they would send the copy's writes to the source's receivers.
 * @param locked users who keep their privileges and lose their passwords
 */
export const restoredMetadata = async (saved: Buffer, superuser: PasswordLogin, locked: readonly string[] | 'all'): Promise<Buffer> => {
  const unsubscribe = (database: Field[]): Field[] => within(database, POLICY_OF_DATABASE, (policy) => without(policy, SUBSCRIPTION_OF_POLICY));
  const lock = (user: Field[]): Field[] =>
    locked === 'all' || locked.includes(nameOf(user)) ? [...without(user, USER.hash), [USER.hash, MATCHES_NO_PASSWORD]] : user;
  return withSuperuser(within(within(decode(saved), DATA.database, unsubscribe), DATA.user, lock), superuser);
};
