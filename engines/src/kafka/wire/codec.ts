// The types of Kafka's protocol, in the encoding of its "flexible" versions: https://kafka.apache.org/protocol

export class Reader {
  private at = 0;

  constructor(private readonly buffer: Buffer) {}

  take(length: number): Buffer {
    if (length < 0 || this.at + length > this.buffer.length) throw new RangeError('the response is malformed');
    return this.buffer.subarray(this.at, (this.at += length));
  }

  /** Consumes the next byte if it stands for null. */
  skipsNull(): boolean {
    return this.buffer[this.at] === 0 && this.take(1).length === 1;
  }

  varint(): number {
    for (let [value, factor] = [0, 1]; factor < 2 ** 35; factor *= 128) {
      const byte = this.take(1).readUInt8();
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    throw new RangeError('the response has an overlong number');
  }
}

export interface Codec<T> {
  write(value: T): Buffer;
  read(reader: Reader): T;
}

export type ValueOf<C> = C extends Codec<infer T> ? T : never;
export type Fields = Readonly<Record<string, Codec<unknown>>>;
export type Struct<F extends Fields> = { readonly [Name in keyof F]: ValueOf<F[Name]> };

const varint = (value: number): Buffer => (value < 128 ? Buffer.of(value) : Buffer.concat([Buffer.of((value & 127) | 128), varint(value >>> 7)]));

const fixed = <T>(size: number, get: (buffer: Buffer) => T, put: (buffer: Buffer, value: T) => unknown): Codec<T> => ({
  write: (value) => {
    const buffer = Buffer.alloc(size);
    put(buffer, value);
    return buffer;
  },
  read: (reader) => get(reader.take(size)),
});

const integer = (size: number): Codec<number> =>
  fixed(
    size,
    (buffer) => buffer.readIntBE(0, size),
    (buffer, value) => buffer.writeIntBE(value, 0, size),
  );

export const int8 = integer(1);
export const int16 = integer(2);
export const int32 = integer(4);
/** Exact up to 2⁵³, which no offset, size or time reaches. */
export const int64 = fixed(
  8,
  (buffer) => Number(buffer.readBigInt64BE()),
  (buffer, value) => buffer.writeBigInt64BE(BigInt(value)),
);
export const float64 = fixed(
  8,
  (buffer) => buffer.readDoubleBE(),
  (buffer, value) => buffer.writeDoubleBE(value),
);
export const uuid = fixed(
  16,
  (buffer) => buffer.toString('base64url'),
  (buffer, value) => buffer.write(value, 'base64url'),
);
export const bool: Codec<boolean> = { write: (value) => Buffer.of(Number(value)), read: (reader) => int8.read(reader) !== 0 };

export const bytes: Codec<Buffer> = { write: (value) => Buffer.concat([varint(value.length + 1), value]), read: (reader) => reader.take(reader.varint() - 1) };
export const text: Codec<string> = { write: (value) => bytes.write(Buffer.from(value)), read: (reader) => bytes.read(reader).toString() };

/** For texts and lists. */
export const nullable = <T>(codec: Codec<T>): Codec<T | null> => ({
  write: (value) => (value === null ? Buffer.of(0) : codec.write(value)),
  read: (reader) => (reader.skipsNull() ? null : codec.read(reader)),
});

export const list = <T>(item: Codec<T>): Codec<readonly T[]> => ({
  write: (values) => Buffer.concat([varint(values.length + 1), ...values.map((value) => item.write(value))]),
  read: (reader) => {
    const values: T[] = [];
    for (let left = reader.varint() - 1; left > 0; left -= 1) values.push(item.read(reader));
    return values;
  },
});

/** Writes no tagged fields, and skips those that it reads. */
export const struct = <F extends Fields>(fields: F): Codec<Struct<F>> => {
  const entries = Object.entries(fields);
  return {
    write: (value) => Buffer.concat([...entries.map(([name, codec]) => codec.write(value[name])), Buffer.of(0)]),
    read: (reader) => {
      const value = Object.fromEntries(entries.map(([name, codec]) => [name, codec.read(reader)]));
      for (let tags = reader.varint(); tags > 0; tags -= 1) {
        reader.varint();
        reader.take(reader.varint());
      }
      return value as Struct<F>;
    },
  };
};

export const rows = <F extends Fields>(fields: F): Codec<readonly Struct<F>[]> => list(struct(fields));
