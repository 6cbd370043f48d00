import { expect, it } from '@jest/globals';
import { nextVoterChange } from './voters.js';

const changes = (ids: number[], members: number[], up: number[]): number[] => {
  const voters = ids.map((id) => ({ id, directory: '', isCaughtUp: up.includes(id) }));
  const change = nextVoterChange({ leader: 1, voters, observers: [] }, members, up);
  if (change === undefined) return [];
  if ('add' in change) return [change.add, ...changes([...ids, change.add], members, up)];
  const rest = ids.filter((id) => id !== change.remove.id);
  return [-change.remove.id, ...changes(rest, members, up)];
};

it.each<[string, number[], number[], number[], number[]]>([
  ['a second node gets no vote', [1], [1, 2], [1, 2], []],
  ['a fifth node brings two', [1, 2, 3], [1, 2, 3, 4, 5], [1, 2, 3, 4, 5], [4, 5]],
  ['a fifth node brings none while the fourth is down', [1, 2, 3], [1, 2, 3, 4, 5], [1, 2, 3, 5], []],
  ['a running voter leaves after its successor has joined', [1, 2, 3], [2, 3, 4], [1, 2, 3, 4], [4, -1]],
  ['a dead voter leaves first', [1, 2, 3], [2, 3, 4], [2, 3, 4], [-1, 4]],
  ['five become three', [1, 2, 3, 4, 5], [2, 3, 4, 5], [1, 2, 3, 4, 5], [-1, -5]],
  ['a member that is down keeps its vote if nobody can take it', [1, 2, 3], [1, 2, 3], [1, 2], []],
  ['an interrupted change is completed', [1, 2, 3, 4], [1, 2, 3, 4], [1, 2, 3, 4], [-4]],
])('%s', (_, voters, members, up, expected) => expect(changes(voters, members, up)).toEqual(expected));
