import type { Socket } from 'node:net';

/** No statement of a driver has an answer of this length. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;
const LOOK_EVERY_MS = 20;

export class AnswerTooLarge extends Error {}

/** Ends the connection when more comes while `work` waits for an answer: clients keep a row until it is whole, and one that never ends would use up this process's memory. */
export const withAnswerLimit = async <T>(nodeName: string, socket: Pick<Socket, 'bytesRead' | 'destroy'>, work: () => Promise<T>): Promise<T> => {
  const before = socket.bytesRead;
  const timer = setInterval(() => {
    if (socket.bytesRead - before <= ANSWER_BYTES_MAX) return;
    clearInterval(timer);
    socket.destroy(new AnswerTooLarge(`${nodeName}: its server sent more than ${ANSWER_BYTES_MAX} bytes as one answer, as no server of Holdfast does. Find out what listens there.`));
  }, LOOK_EVERY_MS);
  try {
    return await work();
  } finally {
    clearInterval(timer);
  }
};
