// What the command line does and says when the answer to a change is late or lost.
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { accepted } from './cli.sample.js';
import { problem, StubApi, type StubAnswer } from './cli.stub-api.js';

const ADD = 'POST /v1/clusters/shop/nodes';
const STORE_AWAY = problem(503, 'event-store-unavailable', 'The event store does not answer.');
const LIMIT_MS = 60_000;

let api: StubApi;
beforeEach(async () => {
  api = new StubApi();
  await api.open();
});
afterEach(() => api.close());

const keys = (): unknown[] => [...new Set(api.seen.map(({ headers }) => headers['idempotency-key']))];

describe('a request for an operation', () => {
  it.each<[string, StubAnswer]>([
    ['the event store has not confirmed it', STORE_AWAY],
    ['a proxy has given up', { status: 504, body: 'Gateway Timeout' }],
  ])(
    'is repeated with its key when %s, and finds the operation',
    async (_, first) => {
      api.on(ADD, () => (api.seen.length === 1 ? first : { status: 202, body: accepted() }));
      expect(await api.holdfast(['nodes', 'add', 'shop'])).toMatchObject({ code: 0, out: 'add-node-1\n' });
      expect([api.seen.length, keys().length]).toEqual([2, 1]);
    },
    LIMIT_MS,
  );

  it(
    'that stays unanswered may have been accepted, and the command that it names sends the same key',
    async () => {
      api.on(ADD, { broken: true });
      const { code, err } = await api.holdfast(['nodes', 'add', 'shop']);
      expect([code, err]).toEqual([4, expect.stringContaining('may have been accepted')]);
      expect(err).not.toMatch(/cannot be reached|holdfast up/);
      const [, key = ''] = /--idempotency-key (\S+)/.exec(err) ?? [];
      const json = await api.holdfast(['nodes', 'add', 'shop', '--idempotency-key', key, '--json']);
      expect(JSON.parse(json.out)).toMatchObject({ code: 'api-unreachable', outcome: 'unknown', idempotencyKey: key });
      expect(keys()).toEqual([key]);
    },
    LIMIT_MS,
  );

  it(
    'is unknown too when the API dies with it',
    async () => {
      api.on(ADD, () => (void api.close(), { broken: true }));
      expect((await api.holdfast(['nodes', 'add', 'shop'])).err).toContain('may have been accepted');
    },
    LIMIT_MS,
  );

  it(
    'that reached nobody, or was refused, is not repeated and not in doubt',
    async () => {
      const nobody = await api.holdfast(['nodes', 'add', 'shop'], { env: { HOLDFAST_API_URL: 'http://127.0.0.1:1' } });
      expect(nobody.err).toContain('cannot be reached: connection refused');
      api.on(ADD, problem(409, 'cluster-busy', 'Another operation runs.'));
      expect([(await api.holdfast(['nodes', 'add', 'shop'])).code, api.seen.length]).toEqual([2, 1]);
      expect([(await api.holdfast(['nodes', 'add', 'shop', '--idempotency-key', 'a\nb'])).code, api.seen.length]).toEqual([2, 1]);
    },
    LIMIT_MS,
  );
});

describe('a server of another version', () => {
  it('gets one sentence on standard error, and changes neither the output nor the exit code', async () => {
    const headers = { 'holdfast-version': '99.0.0' };
    api.on('GET /v1/nodes/pg-a1', { body: { cluster: { id: 'shop' } }, headers });
    api.on('POST /v1/clusters/shop/nodes/pg-a1/drain', { status: 202, body: accepted(), headers });
    const { code, out, err } = await api.holdfast(['nodes', 'drain', 'pg-a1']);
    expect([code, out, err.match(/^Warning: .* runs Holdfast 99.0.0 .*: upgrade the CLI to 99.0.0.$/gm)?.length]).toEqual([0, 'add-node-1\n', 1]);
  });
});

describe('another change', () => {
  const CREATE = 'POST /v1/projects';

  it(
    'is asked for until its first attempt has finished',
    async () => {
      const answers: StubAnswer[] = [{ broken: true }, ...Array.from({ length: 5 }, () => problem(409, 'request-in-progress', 'It runs.'))];
      api.on(CREATE, () => answers.shift() ?? { status: 201, body: { name: 'shop' } });
      expect([(await api.holdfast(['projects', 'create', 'shop'])).code, api.seen.length, keys().length]).toEqual([0, 7, 1]);
    },
    LIMIT_MS,
  );

  it(
    'is not reported as refused when only its repeat was',
    async () => {
      api.on(CREATE, () => (api.seen.length === 1 ? { broken: true } : problem(409, 'name-in-use', 'There is a project shop.')));
      const { code, out } = await api.holdfast(['projects', 'create', 'shop', '--json', '--idempotency-key', 'mine']);
      const detail = expect.stringMatching(/may have been made.*refused.*project shop/);
      expect([code, JSON.parse(out), keys()]).toEqual([4, expect.objectContaining({ detail, outcome: 'unknown', idempotencyKey: 'mine' }), ['mine']]);
    },
    LIMIT_MS,
  );

  it(
    'says what it waits for, and that it may have been made',
    async () => {
      api.on('PUT /v1/clusters/shop/backup-repository', { silent: true });
      const configured = api.holdfast(['backups', 'configure', 'shop', 'local', '/mnt/backups']);
      await new Promise((resolve) => setTimeout(resolve, 7_000));
      await api.close();
      const { code, err } = await configured;
      expect([code, err]).toEqual([4, expect.stringMatching(/^Testing the repository.*may have been made/s)]);
    },
    LIMIT_MS,
  );
});
