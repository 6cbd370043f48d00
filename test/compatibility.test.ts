// scripts/check-compatibility.mjs must fail for each kind of loss. It runs here on a copy of the sources that has no git history.
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { repository } from './tidy/repository-files.js';

interface Schema {
  type?: string;
  enum?: unknown[];
  required?: string[];
  properties?: Record<string, Schema>;
}
interface Description {
  paths: Record<string, Record<string, { parameters?: { name: string; in: string; required?: boolean }[]; responses: Record<string, unknown> }>>;
  components: { schemas: Record<string, Required<Schema>> };
}

const COPIED = ['domain', 'workflows', 'activities', 'infra', 'engines', 'client', 'services', 'scripts', 'docs', 'deploy', 'test/compatibility'];
const copy = mkdtempSync(join(tmpdir(), 'holdfast-compatibility-'));
const originals = new Map<string, string>();

const edit = (path: string, change: (text: string) => string): void => {
  const text = readFileSync(join(copy, path), 'utf8');
  if (!originals.has(path)) originals.set(path, text);
  writeFileSync(join(copy, path), change(text));
};
const editApi = (change: (description: Description) => void): void =>
  edit('services/api/openapi.generated.json', (text) => {
    const description = JSON.parse(text) as Description;
    change(description);
    return JSON.stringify(description);
  });
const schemaOf = ({ components }: Description, name: string): Required<Schema> => components.schemas[name] as Required<Schema>;
/** Runs `statement` on each command of the CLI, as soon as it is complete. */
const editCommands = (statement: string): void =>
  edit('services/cli/src/leaf.ts', (text) => text.replace('return command.action(', `${statement};\nreturn command.action(`));

const check = (...words: string[]): { status: number | null; stderr: string } =>
  spawnSync(process.execPath, [join(copy, 'scripts/check-compatibility.mjs'), ...words], { encoding: 'utf8' });

beforeAll(async () => {
  for (const path of [...COPIED, 'package.json', 'holdfast', 'docker-compose.yml']) {
    cpSync(join(repository, path), join(copy, path), { recursive: true, filter: (source) => !/\/(?:node_modules|dist)$/.test(source) });
  }
  const { linkPackages } = (await import(join(repository, 'scripts/compatibility/checkout.mjs'))) as { linkPackages: (from: string, to: string) => void };
  linkPackages(repository, copy);
});
afterEach(() => {
  for (const [path, text] of originals) writeFileSync(join(copy, path), text);
});
afterAll(() => rmSync(copy, { recursive: true, force: true }));

describe('the check of compatibility', () => {
  it('names each kind of loss, and does not record over it', () => {
    editApi((api) => {
      delete api.paths['/v1/clusters/{cluster}/nodes/{node}/promote'];
      delete schemaOf(api, 'PlanSubject').properties['size'];
      schemaOf(api, 'PlanSubject').properties['ordinal'] = { type: 'string' };
      schemaOf(api, 'PlanSubject').required = schemaOf(api, 'PlanSubject').required.filter((name) => name !== 'target');
      const deploy = schemaOf(api, 'DeployClusterBody');
      delete deploy.properties['region'];
      deploy.properties['replication'] = { type: 'string', enum: ['async'] };
      deploy.properties['owner'] = { type: 'string' };
      deploy.required.push('owner', 'provider');
      const list = api.paths['/v1/clusters']?.['get'];
      list?.parameters?.splice(0, Infinity, { name: 'tenant', in: 'query', required: true });
    });
    editCommands(`
      if (command.name() === 'doctor') command.name('examine');
      if (command.name() === 'status') command.options = command.options.filter(({ long }) => long !== '--exit-status');
      if (command.name() === 'down') command.requiredOption('--why <text>').argument('<part>')`);
    edit('services/cli/src/problem.ts', (text) => text.replace('stuck: 3', 'stuck: 5'));
    for (const reader of ['infra/src/configuration/index.ts', 'services/cli/src/client/target.ts']) {
      edit(reader, (text) => text.replaceAll("'HOLDFAST_TOKEN_FILE'", "'HOLDFAST_TOKEN_PATH' /* was HOLDFAST_TOKEN_FILE */"));
    }
    edit('client/src/index.ts', (text) => text.replace(', type Problem', ''));
    edit('client/src/holdfast-client.ts', (text) => text.replace('  waitFor(', '  wait('));
    const { status, stderr } = check('--record');
    expect(stderr.split('\n').map((line) => line.trim())).toEqual(
      expect.arrayContaining([
        'request POST /v1/clusters/{}/nodes/{}/promote is gone',
        'response POST /v1/plans: 200.plan.subjects[].size is gone',
        'response POST /v1/plans: 200.plan.subjects[].ordinal is no longer of type integer',
        'response POST /v1/plans: 200.plan.subjects[].target may now be absent',
        'request POST /v1/clusters: body.region is gone',
        'request POST /v1/clusters: body.replication no longer takes "sync"',
        'request POST /v1/clusters: body.owner is new and required',
        'request POST /v1/clusters: body.provider is now required',
        'request GET /v1/clusters: query limit is gone',
        'request GET /v1/clusters: query tenant is new and required',
        'command holdfast doctor is gone',
        'command holdfast status: --exit-status is gone',
        'command holdfast down: --why is new and required',
        'command holdfast down: argument 1 is new and required',
        'exit code 3 (stuck) is gone',
        'library holdfast/client: Problem is gone',
        'library holdfast/client: HoldfastClient.waitFor is gone',
        'variable HOLDFAST_TOKEN_FILE is gone',
      ]),
    );
    expect(status).toBe(1);
  }, 180_000);

  it('takes what keeps callers working, and guards an addition once it is recorded', () => {
    edit('test/compatibility/main.jsonl', (text) => text);
    editApi((api) => {
      const deploy = schemaOf(api, 'DeployClusterBody');
      deploy.properties['replication'] = { type: 'string' };
      deploy.properties['owner'] = { type: 'object', properties: { team: { type: 'string' } }, required: ['team'] };
      deploy.required = deploy.required.filter((name) => name !== 'engine');
    });
    editCommands(`if (command.name() === 'doctor') command.name('examine').alias('doctor')`);
    expect(check()).toMatchObject({ status: 1, stderr: expect.stringMatching(/^Nothing is lost.*--record\n[^]*command holdfast examine\n/) });
    expect(check('--record')).toMatchObject({ status: 0, stderr: '' });
    editApi((api) => delete schemaOf(api, 'DeployClusterBody').properties['owner']);
    expect(check()).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/^These changes break.*\n {2}request POST \/v1\/clusters: body.owner is gone\n$/),
    });
  }, 180_000);
});
