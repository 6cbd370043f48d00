// One comparison cannot occupy the API, and its hash covers all that a client will send.
import { request } from 'node:http';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { ComparisonsService } from '../../../services/api/src/comparisons/comparisons.service.js';
import { OperationPlanner } from '../../../services/api/src/operations/accept-operation.js';
import { ComparisonScene } from './api.comparisons.scene.js';
import { expectProblem, type Reply } from './api.harness.js';
import { inProject } from './api.people-support.js';

const scene = new ComparisonScene();
beforeAll(async () => {
  await scene.open();
  await scene.api.app.listen(0, '127.0.0.1');
}, 120_000);
beforeEach(() => scene.newProject());
afterEach(() => void jest.restoreAllMocks());
afterAll(() => scene.api.close());

const SHOP = { name: 'shop', engine: 'postgresql', version: 18, nodes: 3 };
const listOf = <T>(length: number, entry: (at: number) => T): T[] => Array.from({ length }, (_, at) => entry(at));
const named = (length: number): object[] => listOf(length, (at) => ({ name: `shop_${at}` }));
const newClusters = (length: number, objects: number): object[] =>
  listOf(length, (at) => ({ ...SHOP, name: `shop-${at}`, users: named(objects), databases: named(objects) }));
const withRepository = (repository: object): object => ({ ...SHOP, backups: { repositories: [{ kind: 's3', url: 's3://bucket/shop', ...repository }] } });

/** Calls `seen` before each plan, which is then made as usual. */
const watchPlans = (seen: () => void): void => {
  const planner = scene.api.app.get(OperationPlanner);
  const plan = planner.plan.bind(planner);
  jest.spyOn(planner, 'plan').mockImplementation((...given) => {
    seen();
    return plan(...given);
  });
};

describe('the plans of a comparison', () => {
  it('suffice for the largest document, and let other work run between them', async () => {
    let [waiting, mostInOneTurn] = [0, 0];
    watchPlans(() => {
      mostInOneTurn = Math.max(mostInOneTurn, (waiting += 1));
      setImmediate(() => (waiting = 0));
    });
    const { result, changes } = await scene.compare(newClusters(1, 500)[0]!);
    expect([result, changes.length, mostInOneTurn]).toEqual(['create', 1001, 1]);
  }, 120_000);

  it('suffice for a full batch of the CLI', async () => {
    const { status, body } = await scene.post({ clusters: newClusters(250, 5) });
    expect([status, body.items.flatMap(({ changes }: Reply['body']) => changes).length]).toEqual([200, 250 * 11]);
  }, 120_000);

  it('are limited', async () => {
    let plans = 0;
    watchPlans(() => (plans += 1));
    const { status, body } = await scene.post({ clusters: newClusters(101, 50) });
    expect([status, body.code, plans]).toEqual([422, 'too-many-changes', 10_000]);
    expect(body.detail).toContain('Send fewer documents');
  }, 120_000);

  it('end when the client has gone', async () => {
    const compare = jest.spyOn(scene.api.app.get(ComparisonsService), 'compare');
    const headers = { authorization: `Bearer ${scene.api.token}`, 'content-type': 'application/json', ...inProject(scene.project) };
    const sent = request(`${await scene.api.app.getUrl()}/v1/comparisons`, { method: 'POST', headers });
    const hungUp = new Promise((resolve) => sent.once('error', resolve));
    watchPlans(() => sent.destroy());
    sent.end(JSON.stringify({ clusters: newClusters(1, 500) }));
    await hungUp;
    await expect((compare.mock.results[0]?.value as Promise<unknown[]>).then(({ length }) => length)).rejects.toMatchObject({ code: 'connection-closed' });
  }, 120_000);
});

describe('the check of a body', () => {
  const problemOf = async (body: object): Promise<Reply['body']> => expectProblem(await scene.post(body), 400, 'malformed-request');

  it('stops at the document with the hundredth error, and says so', async () => {
    const { errors, detail } = await problemOf({ clusters: listOf(1000, (at) => ({ name: `shop-${at}`, users: listOf(40, () => 1) })) });
    expect([errors.length, errors.at(-1).field]).toEqual([100, 'clusters.2.users.19']);
    expect(detail.slice(-100)).toMatch(/ 20 more errors.* clusters\.3 .*not checked\.$/);
  });

  it('does not look at the entries of a huge map', async () => {
    const parameters = Object.fromEntries(listOf(30_000, (at) => [`p${at}`, null] as const));
    const { errors } = await problemOf({ clusters: [{ ...SHOP, parameters }] });
    expect([errors.length, errors[0].field, errors[0].code]).toEqual([1, 'clusters.0.parameters', 'too-big']);
  });

  it('reports what is wrong around the documents, too', async () => {
    const { errors } = await problemOf({ clusters: [{ name: 'SHOP ', nods: 1 }, SHOP, 7], alow: [] });
    expect(errors.map(({ field }: Reply['body']) => field)).toEqual(['clusters.0.nods', 'clusters.2', 'clusters.1.name', 'alow']);
    expect((await problemOf({ clusters: [null] })).errors).toMatchObject([{ field: 'clusters.0', code: 'empty-value' }]);
  });

  it.each(['s3://id:pass/word@bucket', 's3://:a:b@bucket', 'URL=https://id:word@host/bucket'])('finds the password in %s', async (url) => {
    expect((await problemOf({ clusters: [withRepository({ url })] })).errors).toMatchObject([{ code: 'secret-in-file' }]);
  });
});

it('the hash of a comparison covers where its secrets come from', async () => {
  const hashWith = async (secretAccessKey: object): Promise<string> =>
    (await scene.compare(withRepository({ login: { accessKeyId: { env: 'KEY_ID' }, secretAccessKey } }))).hash;
  const hashes = [await hashWith({ env: 'KEY' }), await hashWith({ env: 'KEY' }), await hashWith({ env: 'OTHER' }), await hashWith({ file: 'KEY' })];
  expect(hashes.map((hash) => hashes.indexOf(hash))).toEqual([0, 0, 2, 3]);
});
