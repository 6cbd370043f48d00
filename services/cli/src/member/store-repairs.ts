// Faults of this member's store that Patroni does not repair.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { copyStoreAgain, MEMBER, MEMBER_PORTS, readMemberFile, strandedAt } from '@holdfast/infra/member';
import type { Report } from '@holdfast/infra/toolchain';

const LOOK_MS = 10_000;
const STRANDED_LOOKS = 6;
const HUNG_LOOKS = 3;
const ANSWER_MS = 5_000;
/** PostgreSQL's GSSENCRequest. A server answers it in every state, and logs nothing if the client then leaves. */
const GREETING = Buffer.from('0000000804d21630', 'hex');

/** Patroni itself leaves a standby that was away for too long waiting for its log. */
export const repairCopy = async (signal: AbortSignal, report: Report): Promise<void> => {
  let last: number | undefined;
  for (let looks = 0; !signal.aborted; await delay(LOOK_MS)) {
    const member = readMemberFile();
    const position = await strandedAt(member);
    looks = position !== undefined && position === last ? looks + 1 : 0;
    last = position;
    if (looks < STRANDED_LOOKS) continue;
    report(`The store cannot catch up here, so it is copied again. Patroni reports: ${await copyStoreAgain(member)}`);
    looks = 0;
  }
};

/** Patroni keeps its connection, so it does not notice a server that takes no new one (its issue 1371). It does replace a dead one. */
export const killHungStore = async (report: Report): Promise<void> => {
  for (let looks = 0; ; await delay(LOOK_MS)) {
    looks = (await isSilent()) ? looks + 1 : 0;
    if (looks < HUNG_LOOKS) continue;
    report('The store answers no new connection, so it is killed.');
    process.kill(Number.parseInt(readFileSync(`${MEMBER.store}/postmaster.pid`, 'utf8')), 'SIGKILL');
    looks = 0;
  }
};

/** A refused connection is an answer: Patroni sees that too. */
const isSilent = async (): Promise<boolean> => {
  const [socket, signal] = [connect(MEMBER_PORTS.store, '127.0.0.1'), AbortSignal.timeout(ANSWER_MS)];
  socket.write(GREETING);
  await Promise.allSettled([once(socket, 'readable', { signal })]);
  socket.destroy();
  return signal.aborted;
};
