import { expect, it, jest } from '@jest/globals';
import { nodeSending } from '../../kit/node-output.test-support.js';
import { Api } from './api.js';

/** Each page has about 1 MiB. */
const countTasks = async (pages: number): Promise<number> => {
  const api = await Api.on(nodeSending(0));
  const page = Array.from({ length: 100 }, (_, at) => ({ id: String(at), name: 'x'.repeat(10_500) }));
  let sent = 0;
  jest.spyOn(api, 'list').mockImplementation(() => Promise.resolve(sent++ < pages ? page : []));
  return (await api.listAll('tasks', 'after')).length;
};

it('lists all pages', () => expect(countTasks(3)).resolves.toBe(300));

it('stops a list that is too large', () => expect(countTasks(129)).rejects.toThrow(/more than \d+ bytes for the list of tasks/), 60_000);
