// Builds binary logs.
import { deflateSync } from 'node:zlib';

export type Piece = Buffer | string | readonly number[];
export const bytes = (...pieces: Piece[]): Buffer => Buffer.concat(pieces.map((piece) => Buffer.from(piece as string)));
export const zeros = (count: number): Buffer => Buffer.alloc(count);
export const four = (value: number): Buffer => Buffer.from(new Uint32Array([value]).buffer);
export const event = (type: number, ...body: Piece[]): Buffer => bytes(zeros(4), [type], four(1), four(19 + bytes(...body).length), zeros(6), ...body);
export const counted = (name: string): Buffer => bytes([Buffer.byteLength(name)], name, [0]);
export const squeezed = (data: Buffer): Buffer => bytes([0x84], four(data.length).reverse(), deflateSync(data));

export const query = (text: Piece, isCompressed = false, database = 'shop'): Buffer =>
  event(isCompressed ? 165 : 2, zeros(8), [database.length], zeros(4), database, [0], isCompressed ? squeezed(bytes(text)) : text);

export const logOf = (events: readonly Buffer[], isMariadb = true, hasChecksums = false): Buffer => {
  const version = (isMariadb ? '10.11.0-MariaDB' : '9.7.0').padEnd(50, '\0');
  const format = event(15, [4, 0], version, zeros(4), [19], zeros(18), [8], zeros(20), [Number(hasChecksums)], zeros(4));
  const summed = (one: Buffer): Buffer => event(one.readUInt8(4), one.subarray(19), 'CRC!');
  return bytes([0xfe], 'bin', format, ...(hasChecksums ? events.map(summed) : events));
};
