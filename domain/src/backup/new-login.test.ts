import { expect, it } from '@jest/globals';
import { DEFAULT_SCHEDULE } from './backup-schedule.js';
import { withNewLogin } from './backups.rules.js';
import { evolveBackups, NO_BACKUPS, type ClusterBackups, type Repository } from './backups.state.js';

const OWN: Repository = { id: 'own', location: { kind: 's3', url: 's3://own' } };
const DEFAULT: Repository = { id: 'default', location: { kind: 'borg', url: '/borg' }, schedule: DEFAULT_SCHEDULE, defaultOf: 'project' };
const KEY = { accessKeyId: 'id' };
const SCHEDULED = { ...OWN, schedule: DEFAULT_SCHEDULE };
const IN_REGION = { ...SCHEDULED, location: { ...OWN.location, region: 'eu-west-1' } };

const having = (...repositories: Repository[]): ClusterBackups => ({ ...NO_BACKUPS, repositories, isRevealed: true });

it.each<[string, Repository, Repository]>([
  ['a key', OWN, OWN],
  ['a key instead of the machines’ role', { ...SCHEDULED, hasMachineRole: true }, SCHEDULED],
  ['a key and another option', SCHEDULED, IN_REGION],
  ['a key and one option less', IN_REGION, SCHEDULED],
])('%s leaves the schedule and the default repository alone', (_, before, after) => {
  const { repository, events = [] } = withNewLogin(having(DEFAULT, before), after.location, KEY) ?? {};
  expect(repository).toEqual(after);
  const state = events.reduce((each, event) => evolveBackups(each, event, ''), having(DEFAULT, before));
  expect([state.repositories, state.isRevealed]).toEqual([[DEFAULT, after], false]);
});

it('a default that gets a login becomes the cluster’s own', () => {
  const { events = [] } = withNewLogin(having({ ...SCHEDULED, defaultOf: 'project' }), OWN.location, KEY) ?? {};
  expect(events.at(-1)?.data).toEqual({ repository: SCHEDULED });
});

it('a first repository, another place and a request without a login are no new login', () => {
  expect(withNewLogin(NO_BACKUPS, OWN.location, KEY)).toBeUndefined();
  expect(withNewLogin(having(OWN), { ...OWN.location, endpoint: 'https://s3.example.com' }, KEY)).toBeUndefined();
  expect(withNewLogin(having(OWN), OWN.location, {})).toBeUndefined();
});
