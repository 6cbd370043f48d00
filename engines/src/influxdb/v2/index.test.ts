import { afterEach, expect, it, jest } from '@jest/globals';
import { restoreOf } from '../../kit/node-output.test-support.js';
import { Api } from './api.js';
import { VERSION_2 } from './index.js';

afterEach(() => void jest.restoreAllMocks());

/** Adopts a copy whose tasks take about 1 MiB a page, until the last task is disabled. Returns their number. */
const disableTasks = async (tasks: number, backupBytes: number): Promise<number> => {
  const job = restoreOf('influxdb', { name: 'snapshot.tar', bytes: backupBytes }, []);
  Object.assign(job.node.machine, { fileExists: () => Promise.resolve(true), readFile: () => Promise.resolve(''), writeFile: () => Promise.resolve() });
  const name = 'x'.repeat(10_500);
  jest.spyOn(Api.prototype, 'list').mockImplementation((route, { after = '-1' } = {}) => {
    const first = Number(after) + 1;
    if (route === 'tasks') return Promise.resolve(Array.from({ length: Math.min(100, tasks - first) }, (_, at) => ({ id: String(first + at), name })));
    return Promise.resolve(route === 'orgs' ? [{ id: 'org' }] : []);
  });
  const [disabled, done] = [new Set<string>(), new Error('all tasks are disabled')];
  jest.spyOn(Api.prototype, 'call').mockImplementation((method, route) => {
    if (method === 'PATCH') disabled.add(route);
    return disabled.size === tasks ? Promise.reject(done) : Promise.resolve({} as never);
  });
  await VERSION_2.adoptCopy({ ...job, withoutJobs: true }).catch((error: unknown) => {
    if (error !== done) throw error;
  });
  return disabled.size;
};

it('disables every task, though their list is larger than the backup', () => expect(disableTasks(12_950, 1024 ** 2)).resolves.toBe(12_950), 60_000);

it('stops a list of more tasks than the backup can hold', () =>
  expect(disableTasks(Infinity, 1_000)).rejects.toThrow('more than 1000 bytes for the list of tasks'));
