import { expect, it } from '@jest/globals';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { startTestCloud } from '../server/index.js';
import { awsPython, beside, PYTHON_ENV } from './moto.js';

it("boto3 runs an instance's life against the front, within the manual's policy", async () => {
  const cloud = await startTestCloud('aws', { machines: 'records', speed: 20 });
  try {
    const { accessKeyId, secretAccessKey } = cloud.front.credentials.first;
    const env = { ...PYTHON_ENV, AWS_ENDPOINT_URL: cloud.endpoint, AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey };
    const { stdout } = await promisify(execFile)(await awsPython(), [beside('vendor-client.py')], { env, timeout: 240_000 });
    expect(JSON.parse(stdout)).toEqual({
      instances: 1,
      addresses: [expect.stringMatching(/^127\./), expect.stringMatching(/^127\./), null],
      refusals: {
        deleteForeign: 'UnauthorizedOperation',
        tagForeign: 'UnauthorizedOperation',
        createUntagged: 'UnauthorizedOperation',
        unlistedAction: 'UnauthorizedOperation',
        againstModel: 'ValidationError',
        changedOrder: 'IdempotentParameterMismatch',
        longUserData: 'InvalidParameterValue',
        groupInUse: 'DependencyViolation',
        addressInUse: 'InvalidIPAddress.InUse',
        vpcWithGateway: 'DependencyViolation',
      },
      pages: [4, 2],
    });
    expect(cloud.violations.splice(0)).toEqual(['DescribeVpcs.input.MaxResults is not within 5 and 1000']);
    expect(await cloud.front.held()).toEqual([]);
  } finally {
    await cloud.stop();
  }
}, 600_000);
