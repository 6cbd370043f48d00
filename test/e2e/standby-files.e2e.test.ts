// A source and its standby in a cluster file and under real OpenTofu, through a switch of sites. The tests build on each other.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { run } from '../support/backups.js';
import { GO_MS } from '../support/go-module.js';
import { holdsSoon } from '../support/holds-soon.js';
import { OpenTofu, type Workspace } from '../support/opentofu.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const SOON_MS = 90_000;
jest.setTimeout(400_000);

const folder = mkdtempSync(join(tmpdir(), 'holdfast-standby-files-'));
const file = join(folder, 'clusters.yaml');
const FILE = `clusters:
  - { name: east, engine: postgresql, nodes: 1, parameters: { work_mem: 8MB }, users: [{ name: ann }] }
  - { name: west, standbyOf: east, delay: 0 }
`;
const CONFIGURATION = `
resource "holdfast_cluster" "shop" {
  name       = "shop"
  engine     = "postgresql"
  nodes      = 1
  parameters = { work_mem = "8MB" }
}
resource "holdfast_cluster" "late" {
  name       = "late"
  standby_of = holdfast_cluster.shop.name
  delay      = "60m"
}
resource "holdfast_user" "ann" {
  cluster_id = holdfast_cluster.shop.id
  name       = "ann"
}`;

let stack: TestStack;
let tofu: OpenTofu;
let sites: Workspace;

const sourceOf = async (name: string): Promise<string | undefined> => (await readCluster(stack, name)).standby?.sourceName;
const settled = (name: string): Promise<void> =>
  holdsSoon(async () => {
    const { health, operation, standby } = (await stack.api.get(`/clusters/${name}`)).body;
    expect([health?.['state'], operation, standby?.['isRejoining'], standby?.['loss']?.['state']]).toEqual(['healthy', undefined, undefined, 'nothing']);
  }, SOON_MS);
/** The watcher may be repairing the cluster. */
const operate = (line: string): Promise<void> => holdsSoon(async () => void (await run(stack, `${line} --wait`)), SOON_MS);

beforeAll(async () => {
  tofu = await OpenTofu.install();
  stack = await TestStack.start();
  sites = await tofu.workspace('sites', stack);
  writeFileSync(file, FILE);
}, GO_MS);
afterAll(async () => {
  await stack?.stop();
  tofu?.remove();
  rmSync(folder, { recursive: true });
});

it('creates both sites from one file, with the hash of its plan', async () => {
  const { planHash } = JSON.parse((await stack.cli('apply', '-f', file, '--plan-only', '--json')).stdout);
  expect(await run(stack, `apply -f ${file} --plan-hash ${planHash}`)).toContain('Done: 4 of 4');
  await settled('west');
  expect(await run(stack, `apply -f ${file} --plan-only`)).toContain('Nothing differs');
});

it('shows the standby in the CLI, with the addresses of both sites, and has its source replace the secrets that it follows', async () => {
  expect(await run(stack, 'standbys list west')).toMatch(/west\s+east\s+running.*no delay/);
  expect(await run(stack, 'clusters list')).toMatch(/source of west[^]*standby of east/);
  expect(await run(stack, 'clusters show west')).toMatch(/Standby of +east[^]*forced switch would now lose/);
  expect(await run(stack, 'clusters connect west --all-sites')).toMatch(/@[\d.:]+,[\d.:]+\/app\?.*target_session_attrs=read-write.*connect_timeout=/);
  const { items } = JSON.parse(await run(stack, 'secrets list --json')) as { items: { owner: string; replaceWith?: string }[] };
  const commands = items.flatMap(({ owner, replaceWith }) => (owner === 'cluster west' ? (replaceWith ?? []) : []));
  expect(commands).toEqual(expect.arrayContaining(['./holdfast clusters rotate-passwords east', './holdfast credentials rotate east']));
  expect(commands.filter((command) => /(?:rotate|passwords|-ca) west/.test(command))).toEqual([]);
});

it('leaves the sites as they are when the same file is applied after a switch', async () => {
  await operate('standbys switch west --confirm west');
  await settled('east');
  expect(await run(stack, `apply -f ${file}`)).toMatch(/east is a standby of west[^]*west has taken the writes over[^]*Nothing differs/);
  expect([await sourceOf('east'), await sourceOf('west')]).toEqual(['west', undefined]);
  await operate('clusters delete east --no-backup --confirm east');
  expect(await stack.cli('apply', '-f', file)).toMatchObject({ exitCode: 2, stderr: expect.stringContaining('Give it standbyOf: west') });
  await operate('clusters delete west --no-backup --confirm west');
});

it('creates both sites in one apply of OpenTofu, and changes the delay and its drift', async () => {
  sites.write(CONFIGURATION);
  await sites.converge();
  expect((await readCluster(stack, 'late')).standby).toMatchObject({ sourceName: 'shop', delayMs: 3_600_000 });
  await operate('standbys configure late --delay 2h');
  expect(await sites.fails('plan')).toContain('Add "data-loss" to allow');
  sites.edit('"60m"', '"180m"');
  expect(await sites.converge()).toContain('delay = "2h" -> "180m"');
});

it('plans nothing after a switch, and does not destroy the site that takes the writes', async () => {
  await operate('standbys configure late --delay 0');
  await settled('late');
  await operate('standbys switch late --confirm late');
  await settled('shop');
  expect(await sites.plansNothing()).toContain('late has taken the writes over from shop');
  expect(await sites.fails('destroy', '-auto-approve', '-target=holdfast_cluster.late')).toContain('has-standby');
  expect([await sourceOf('shop'), await sourceOf('late')]).toEqual(['late', undefined]);
});

it('takes the reversed roles without a change', async () => {
  sites.edit('parameters = { work_mem = "8MB" }', 'standby_of = holdfast_cluster.late.name');
  sites.edit(/standby_of = holdfast_cluster.shop.name\s+delay.*/, 'parameters = { work_mem = "8MB" }');
  const { file: plan } = await sites.plan();
  await sites.succeeds('apply', plan);
  expect(await sites.plansNothing()).not.toContain('taken the writes over');
  expect([await sourceOf('shop'), await sourceOf('late')]).toEqual(['late', undefined]);
});
