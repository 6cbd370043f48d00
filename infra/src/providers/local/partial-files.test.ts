import { identifyProcess } from './machine-directory.js';
import { isAbandoned, partialFileOf } from './partial-files.js';

const writtenBy = (pid: number, startTicks?: string): string => `.key.0123456789ab-${pid}-${startTicks}.part`;

it('keeps the partial files of this process and of another that runs', () => {
  const running = [partialFileOf('key'), writtenBy(process.ppid, identifyProcess(process.ppid)?.startTicks)];
  expect(running.map((entry) => isAbandoned(entry, 'key'))).toEqual([false, false]);
});

it('gives up those of a process whose id was reused, and of earlier releases', () => {
  expect([writtenBy(process.pid, '1'), '.key.0123456789ab'].map((entry) => isAbandoned(entry, 'key'))).toEqual([true, true]);
});
