// How a bucket and its key reach the nodes of an engine that keeps its data there, and what becomes of the objects.
import { ListObjectsV2Command } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, describe, expect } from '@jest/globals';
import { SUBJECT } from '../peers/clickhouse/client.js';
import { connectedTo } from '../peers/deployed-peers.js';
import { inOrder, STEP_MS } from '../peers/in-order.js';
import { Writes } from '../peers/writes.js';
import { provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { BUCKET, startS3 } from '../support/s3-server.js';
import { SecretSearch } from '../support/secret-search.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const s3 = await startS3();
const NAME = 'on-bucket';
const PATH = `/clusters/${NAME}`;
const KEY = { bucketKeyId: s3.login.accessKeyId, bucketSecret: s3.login.secretAccessKey ?? '' };
const PLAIN = { name: NAME, engine: 'clickhouse-s3', provider: 'local', preview: true };
const bucketAt = (prefix: string): object => ({ bucket: `s3://${BUCKET}/${prefix}`, bucketEndpoint: s3.location.endpoint, ...KEY });

const folders = async (): Promise<string[]> => {
  const { Contents = [] } = await s3.client.send(new ListObjectsV2Command({ Bucket: BUCKET }));
  return [...new Set(Contents.map(({ Key = '' }) => Key.split('/', 4).join('/')))];
};

describe('a cluster with its data in a bucket', () => {
  let stack: TestStack;
  const writes = new Writes('kept');
  const { check, change } = inOrder(async () => (await folders()).join());
  const operate = async (method: string, path: string, body: object = {}) => stack.succeeded(await stack.api.accepted(method, path, body));
  const expectWrongKey = async (path: string, body: object): Promise<void> => {
    const id = await stack.api.accepted('POST', path, { ...body, bucketSecret: 'not-the-secret' });
    await holdsSoon(
      async () => expect((await stack.api.get(`/operations/${id}`)).body).toMatchObject({ state: 'failed', problem: { code: 'bucket-unusable' } }),
      60_000,
    );
  };
  /** Returns the folder that its node should have. */
  const expectRows = async (name: string, prefix: string): Promise<string> => {
    expect(await connectedTo(stack, SUBJECT, name, (client) => writes.missing(client))).toEqual([]);
    const { id, nodes } = await readCluster(stack, name);
    return `${prefix}/data-${id}/nodes/${nodes[0]?.id}`;
  };

  beforeAll(async () => void (stack = await TestStack.start()), STEP_MS);
  afterAll(() => stack.stop().finally(() => s3.stop()), STEP_MS);

  check('is refused without a bucket or a whole key, and undone with a wrong key', async () => {
    const refusalOf = async (body: object): Promise<string> => JSON.stringify((await stack.api.post('/clusters', { ...PLAIN, ...body })).body);
    expect(await refusalOf({})).toContain('bucket-required');
    expect(await refusalOf({ ...bucketAt('first'), bucketSecret: undefined })).toContain('bucket-key-incomplete');
    expect(await refusalOf({ ...bucketAt('first'), engine: 'clickhouse' })).toContain('bucket-not-in-engine');
    await expectWrongKey('/clusters', { ...PLAIN, ...bucketAt('first') });
  });

  change('is deployed, with a folder for its node, and gets no second node in mode single', async () => {
    await operate('POST', '/clusters', { ...PLAIN, ...bucketAt('first') });
    await connectedTo(stack, SUBJECT, NAME, (client) => client.create(writes.name, 1).then(() => writes.add(client, 3)));
    expect(await folders()).toEqual([await expectRows(NAME, 'first')]);
    expect(JSON.stringify((await stack.api.post(`${PATH}/nodes`, {})).body)).toContain('--mode sharded');
  });

  check('takes a key in a repair, but no wrong one', async () => {
    await expectWrongKey(`${PATH}/repair`, KEY);
    await expectRows(NAME, 'first');
    await operate('POST', `${PATH}/repair`, KEY);
  });

  change('leaves no object when it is deleted, and is undeleted into the same bucket', async () => {
    await run(stack, `backups configure ${NAME} local`);
    await operate('POST', `${PATH}/backups`);
    await provenBackups(stack, NAME, 1);
    await operate('POST', `${PATH}/restores`, { name: 'elsewhere', ...bucketAt('second') });
    await operate('DELETE', PATH, { confirm: NAME });
    const ofCopy = await expectRows('elsewhere', 'second');
    expect(await folders()).toEqual([ofCopy]);
    await operate('POST', `${PATH}/undelete`);
    expect(await folders()).toEqual([await expectRows(NAME, 'first'), ofCopy]);
  });

  check('has left the key in no event, history, log or file that others can read', async () => {
    const search = await SecretSearch.start(stack);
    search.stop();
    const places = await search.find([['the bucket’s key', KEY.bucketSecret]]);
    expect(places.filter((place) => !place.includes('in private file') || place.includes('/services/'))).toEqual([]);
  });
});
