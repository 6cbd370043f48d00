// The check against the vendor's document finds what it is there for.
import { expect, it } from '@jest/globals';
import { openApiDocument } from '../server/openapi.js';
import type { FrontRequest } from '../server/types.js';

const document = openApiDocument('hetzner-cloud.json');
const order = { name: 'one', server_type: 'cpx22', image: 'debian-13' };

const request = (call: string, body?: object): FrontRequest => {
  const [method = '', path = ''] = call.split(' ');
  return { method, url: new URL(path, 'http://127.0.0.1'), headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) ?? '' };
};

it.each([
  ['GET /v1/droplets', undefined, 'no such call'],
  ['GET /v1/servers/one', undefined, 'path/id must be integer'],
  ['GET /v1/servers?tag=a', undefined, '"tag"'],
  ['GET /v1/servers?status=off&status=asleep', undefined, 'query/status/1'],
  ['GET /v1/actions', undefined, "required property 'id'"],
  ['GET /v1/servers/1/actions/2', undefined, 'deprecated'],
  ['POST /v1/servers', { ...order, image: undefined }, "required property 'image'"],
  ['POST /v1/servers', { ...order, datacenter: 'fsn1-dc14' }, '"datacenter"'],
  ['POST /v1/servers', { ...order, networks: ['1'] }, 'networks/0 must be integer'],
])('the request %s %j has the problem: %s', (call, body, problem) => {
  expect(document.requestProblems(request(call, body))).toEqual([expect.stringContaining(problem)]);
});

it.each([
  [200, '{"servers":[]}', "required property 'meta'"],
  [200, '', 'not JSON'],
  [202, '{}', 'no such status'],
  [404, '{}', "required property 'error'"],
])('the answer %i %s has the problem: %s', (status, body, problem) => {
  expect(document.answerProblems(request('GET /v1/servers'), { status, body })).toEqual([expect.stringContaining(problem)]);
});
