// Who is asking, and what the IAM policy of the manual permits them.
import { createHash, createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Tag, TagSpecification } from '@aws-sdk/client-ec2';
import type { CloudCredentials } from '@holdfast/domain';
import type { Front, FrontRequest } from '../server/types.js';
import { beside } from './moto.js';

export const [ACCOUNT, OTHER_ACCOUNT] = ['123456789012', '210987654321'];

const keyOf = (name: string): CloudCredentials => ({
  accessKeyId: `TEST${name.toUpperCase()}`.padEnd(20, '0'),
  secretAccessKey: `dummy${name}`.padEnd(40, 'x'),
});

export const CREDENTIALS: Front['credentials'] = {
  first: keyOf('first'),
  second: { ...keyOf('second'), sessionToken: 'dummysession'.padEnd(64, 'x') },
  ofAnotherAccount: keyOf('other'),
  wrong: { ...keyOf('wrong'), accessKeyId: keyOf('first')['accessKeyId']! },
};

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');

/** Undefined unless the request has a right signature of version 4. */
export const signerOf = ({ method, url, headers, body }: FrontRequest): { account: string; region: string } | undefined => {
  const [, id, scope = '', signed = '', signature] = /Credential=(\w+)\/(\S+), SignedHeaders=(\S+), Signature=(\w+)/.exec(headers.authorization ?? '') ?? [];
  const key = Object.values(CREDENTIALS).find(({ accessKeyId }) => accessKeyId === id);
  if (key === undefined || key['sessionToken'] !== headers['x-amz-security-token']) return undefined;
  const canonical = [method, url.pathname, '', ...signed.split(';').map((name) => `${name}:${String(headers[name])}`), '', signed, sha256(body)].join('\n');
  const parts = [...scope.split('/'), ['AWS4-HMAC-SHA256', headers['x-amz-date'], scope, sha256(canonical)].join('\n')];
  const expected = parts.reduce<Buffer>((secret, part) => createHmac('sha256', secret).update(part).digest(), Buffer.from(`AWS4${key['secretAccessKey']}`));
  return expected.toString('hex') === signature ? { account: key === CREDENTIALS.ofAnotherAccount ? OTHER_ACCOUNT : ACCOUNT, region: parts[1]! } : undefined;
};

interface Statement {
  readonly Effect: string;
  readonly Action: string | string[];
  readonly Resource: string;
  readonly Condition?: { readonly Null: Record<string, string> };
}

const page = readFileSync(beside('../../../docs/reference/clouds/aws.md'), 'utf8');
const POLICY: readonly Statement[] = JSON.parse(/```json\n(.*?)```/s.exec(page)![1]!).Statement;

/** The types of resource that an action makes. */
const MAKES: Record<string, string[]> = {
  AllocateAddress: ['elastic-ip'],
  CreateInternetGateway: ['internet-gateway'],
  CreateRouteTable: ['route-table'],
  CreateSecurityGroup: ['security-group'],
  CreateSubnet: ['subnet'],
  CreateVpc: ['vpc'],
  RunInstances: ['instance', 'volume', 'network-interface'],
};

const allows = (action: string, keys: readonly string[], resource = '*'): boolean =>
  POLICY.some(
    ({ Effect, Action, Resource, Condition = { Null: {} } }) =>
      Effect === 'Allow' &&
      [Action].flat().includes(action) &&
      ['*', resource].includes(Resource) &&
      Object.entries(Condition.Null).every(([key, isNull]) => String(!keys.includes(key)) === isNull),
  );

/** As IAM does, asks once for each resource that is made or used. */
export const isPermitted = (action: string, specifications: readonly TagSpecification[], used: readonly { id: string; tags: readonly Tag[] }[]): boolean => {
  const keysOf = (source: string, tags: readonly Tag[] = []): string[] => tags.map(({ Key }) => `aws:${source}/${Key}`);
  const made = (MAKES[action.replace('ec2:', '')] ?? []).map((type) => specifications.find(({ ResourceType }) => ResourceType === type)?.Tags);
  const verdicts = [
    ...made.map((tags) => allows(action, keysOf('RequestTag', tags)) && (!tags || allows('ec2:CreateTags', ['ec2:CreateAction']))),
    ...used.map(({ id, tags }) => allows(action, keysOf('ResourceTag', tags), id.startsWith('ami-') ? 'arn:aws:ec2:*::image/*' : '*')),
  ];
  return verdicts.length === 0 ? allows(action, []) : verdicts.every(Boolean);
};
