import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';

const NAME = 'german';
let stack: TestStack;

jest.setTimeout(600_000);

beforeAll(async () => {
  stack = await TestStack.start();
});
afterAll(() => stack.stop());

const psql = async (...values: string[]): Promise<string> => {
  const { stdout, stderr } = await stack.cli('psql', NAME, '--administrator', '--', '-XAtq', ...values);
  return (stderr + stdout).trim();
};
const ORDER = `select string_agg(word, ' ' order by word) from unnest('{Zebra,apfel}'::text[]) as word`;
const findingOfDoctor = async (): Promise<unknown> =>
  (JSON.parse((await stack.cli('doctor', '--json')).stdout) as { findings: { what: string }[] }).findings.find(({ what }) => what === `locales of ${NAME}`);

it('refuses an unknown locale, and deploys a cluster with a known one', async () => {
  const { body } = await stack.api.post('/clusters', { name: NAME, engine: 'postgresql', locale: 'German' });
  expect(JSON.stringify(body)).toMatch(/German.*de_DE/);
  await run(stack, `clusters deploy ${NAME} --engine postgresql --locale de_DE.UTF-8 --encoding utf-8 --wait`);
  expect(await run(stack, `clusters show ${NAME}`)).toMatch(/Locale +de-DE\nEncoding +UTF8\n/);
  expect(await psql('-c', ORDER)).toBe('apfel Zebra');
});

it('names a database with LC_CTYPE=C in the doctor’s findings', async () => {
  expect(await psql('-c', `create database old template template0 lc_ctype 'C'`)).toBe('');
  const finding = { verdict: 'note', found: expect.stringMatching(/^LC_CTYPE is C in old:/), advice: expect.stringContaining('CREATE DATABASE') };
  await holdsSoon(async () => expect(await findingOfDoctor()).toMatchObject(finding));
});

it('keeps the locale over a deletion', async () => {
  await run(stack, `clusters delete ${NAME} --confirm ${NAME} --wait`);
  await stack.succeeded(await stack.api.accepted('POST', `/clusters/${NAME}/undelete`, {}));
  expect((await stack.api.get(`/clusters/${NAME}`)).body).toMatchObject({ locale: 'de-DE', encoding: 'UTF8' });
  expect(await psql('-c', ORDER)).toBe('apfel Zebra');
});
