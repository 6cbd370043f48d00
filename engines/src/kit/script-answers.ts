// Bounds what the statement of a user's file can make a worker hold: client libraries keep a whole row, notice or error in memory.
import type { Socket } from 'node:net';
import { SqlChangeRefused } from '@holdfast/domain';
import { AnswerTooLarge, withAnswerLimit } from './connection-checks.js';

const MESSAGE_CHARACTERS_MAX = 2_000;

export const shortMessage = (message: string): string =>
  message.length <= MESSAGE_CHARACTERS_MAX ? message : `${message.slice(0, MESSAGE_CHARACTERS_MAX).replace(/[\ud800-\udbff]$/, '')}…`;

export const withSmallAnswer = <T>(line: number, socket: Socket, work: () => Promise<T>): Promise<T> =>
  withAnswerLimit('', socket, work).catch((error: unknown) => {
    if (!(error instanceof AnswerTooLarge)) throw error;
    throw new SqlChangeRefused('answer-too-large', `Line ${line} returns more than 64 MiB of rows or notices, which nobody reads. Let it return a count.`);
  });
