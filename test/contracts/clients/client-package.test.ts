// The client library's own archive, installed into an empty project and used against the real API.
import { copyFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { compileIn, installInProject, makeTrialFolder, megabytesOf, nodeIn, outputOf } from '../../support/installed-package.js';
import { buildRelease } from '../../support/release.js';
import { ApiHarness } from '../api/api.harness.js';

jest.setTimeout(300_000);

const folder = makeTrialFolder();
const project = join(folder, 'project');
let api: ApiHarness;

const OPENING = `import { HoldfastClient, type Schemas } from '@holdfast/client';
const holdfast = new HoldfastClient({ url: String(process.env.URL), token: process.env.TOKEN });
`;

const PROGRAM = `${OPENING}
const variable: string = 'postgresql';
const typed: Schemas['DeployClusterBody'] = { name: 'typed', engine: variable };
await holdfast.POST('/v1/clusters', { body: { name: 'literal', engine: 'postgresql' } });
await holdfast.POST('/v1/clusters', { body: { name: 'alias', engine: 'Postgres' } });
await holdfast.POST('/v1/clusters', { body: { name: 'variable', engine: variable } });
await holdfast.POST('/v1/clusters', { body: { name: 'template', engine: \`postgres\${variable.slice(8)}\` as const } });
const { position } = await holdfast.POST<'/v1/clusters'>('/v1/clusters', { body: typed });
await holdfast.POST('/v1/comparisons', { body: { clusters: [{ name: 'one', engine: 'mysql' }, { name: 'two', engine: 'valkey' }, { name: 'typed' }] } });
await holdfast.POST('/v1/proposals', { body: { operation: 'deploy-cluster', input: { name: 'proposed', engine: 'pg' } } });
const deploy = <Engine extends 'pg' | 'psql'>(engine: Engine) => holdfast.POST('/v1/clusters', { body: { name: 'generic', engine } });
await deploy('pg');
for (const limit of [2, '3']) {
  console.log((await holdfast.GET('/v1/clusters', { params: { query: { limit, minPosition: position } } })).items.length);
}
for await (const event of holdfast.events({ query: { types: 'ClusterRequested', after: '' } })) {
  if (event.kind !== 'fact') continue;
  console.log(event.name);
  break;
}
`;

const MISTAKES = [
  `await holdfast.POST('/v1/clusters', { body: { name: 'shop', engine: 'postgres-typo' } });`,
  `await holdfast.POST('/v1/proposals', { body: { operation: 'deploy-cluster', input: { name: 'shop', engine: 'mysq' } } });`,
  `await holdfast.POST('/v1/comparisons', { body: { clusters: [{ name: 'one', engine: 'mysql' }, { name: 'two', engine: 'valky' }] } });`,
  `await holdfast.POST('/v1/clusters', { body: { name: 'shop', engine: 'postgresql', regoin: 'fsn1' } });`,
  `await holdfast.GET('/v1/clusters', { params: { query: { limit: true } } });`,
  `await holdfast.GET('/v1/clusters', { params: { query: { cursor: 10 } } });`,
];

beforeAll(async () => {
  api = await ApiHarness.open();
  api.project();
  await api.app.listen(0, '127.0.0.1');
  await installInProject(await buildRelease(folder, ['client']), project, '--offline');
});
afterAll(async () => {
  await api.close();
  rmSync(folder, { recursive: true });
});

it('is small, and installs nothing else', async () => {
  expect(readdirSync(join(project, 'node_modules')).filter((name) => !name.startsWith('.'))).toEqual(['@holdfast']);
  expect(await megabytesOf(project)).toBeLessThan(4);
});

it('compiles its example, and runs a program that names engines and limits in every accepted way', async () => {
  writeFileSync(join(project, 'program.ts'), PROGRAM);
  copyFileSync(join(project, 'node_modules/@holdfast/client/examples/cluster-life.ts'), join(project, 'example.ts'));
  outputOf(await compileIn(project, 'program.ts', 'example.ts', '--module', 'nodenext'));
  expect(outputOf(await nodeIn(project, ['program.js'], { URL: await api.app.getUrl(), TOKEN: api.token }))).toBe('2\n3\nClusterRequested');
});

it('does not compile a mistyped engine, and names the right ones', async () => {
  writeFileSync(join(project, 'mistakes.ts'), OPENING + MISTAKES.join('\n'));
  const { out } = await compileIn(project, 'mistakes.ts', '--noEmit', '--pretty', 'false', '--module', 'preserve', '--moduleResolution', 'bundler');
  expect([...new Set(out.match(/^\S+\(\d+/gm))]).toEqual(MISTAKES.map((_, index) => `mistakes.ts(${index + 3}`));
  expect(out).toMatch(/"postgres-typo".* is not assignable to .*(?:EngineName|"postgresql")/);
});
