// Go's own checks and tests of the provider. It starts no server: test/e2e/terraform* run the provider against Holdfast.
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { GO_MS, prepareGo, PROVIDER_FOLDER, type Go } from '../../support/go-module.js';

jest.setTimeout(GO_MS);

/** Each passes if it exits with 0 and prints nothing. */
const CHECKS = {
  gofmt: ['gofmt', '-l', '.'],
  vet: ['go', 'vet', './...'],
  staticcheck: ['go', 'tool', 'staticcheck', './...'],
} as const;
const CLEAN = { exitCode: 0, text: '' };

let go: Go;
beforeAll(async () => {
  go = await prepareGo();
});

describe('the provider for OpenTofu and Terraform', () => {
  it.each(Object.entries(CHECKS))('passes %s', async (_, argv) => {
    expect(await go(argv)).toEqual(CLEAN);
  });
  it('passes its tests', async () => {
    const { exitCode, text } = await go(['go', 'test', '-count=1', './...']);
    expect({ exitCode, text }).toEqual({ exitCode: 0, text: expect.stringMatching(/^ok .*internal\/api\b[^]*^ok .*internal\/provider\b/m) });
  });
});

describe('a module with a fault', () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-go-'));
  afterAll(() => rmSync(folder, { recursive: true }));

  it.each([
    ['gofmt', 'func  Spaced() {}', 'fault.go'],
    ['vet', 'func Same(n int) int {\n\tn = n\n\treturn n\n}', 'self-assignment'],
    ['staticcheck', 'func unused() {}', 'U1000'],
  ] as const)('fails %s', async (check, source, finding) => {
    for (const file of ['go.mod', 'go.sum']) cpSync(join(PROVIDER_FOLDER, file), join(folder, file));
    writeFileSync(join(folder, 'fault.go'), `package fault\n\n${source}\n`);
    expect((await go(CHECKS[check], folder)).text).toContain(finding);
  });
});
