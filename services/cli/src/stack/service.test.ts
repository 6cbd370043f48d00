import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import { environmentOf, ownVariables, removeCopiedVariables } from './service.js';

it('the service gets the variables that say where logs and metrics are sent', () => {
  const env = { PATH: '/bin', HOLDFAST_OTLP: 'logs', OTEL_EXPORTER_OTLP_HEADERS: 'key=a$"b' };
  expect(environmentOf(env)).toBe('HOLDFAST_OTLP="logs"\nOTEL_EXPORTER_OTLP_HEADERS="key=a\\$\\"b"\n');
});

it("keeps the user's own lines of the file, and replaces only the variables that it copies", () => {
  const own = ["# The company's CA", 'NODE_EXTRA_CA_CERTS=/etc/ca.pem', "NOTE='two\nHOLDFAST_IN=lines'"];
  const before = [own[0], 'HOLDFAST_OTLP="a\\"\nb"', own[1], 'TEMPORAL_ADDRESS=old\\\n:7233', own[2]].join('\n');
  const after = environmentOf({ HOLDFAST_OTLP: 'logs' }, before);
  expect(after).toBe([...own, 'HOLDFAST_OTLP="logs"\n'].join('\n'));
  expect(environmentOf({ HOLDFAST_OTLP: 'logs' }, after)).toBe(after);
});

it("names the user's own variables, and leaves the file only for them when the service is removed", () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-service-'));
  const file = join(folder, 'environment');
  try {
    writeFileSync(file, 'HOLDFAST_EVENT_STORE_URL="a\nb=c"\nNODE_EXTRA_CA_CERTS=/etc/ca.pem\n');
    expect(ownVariables(file)).toEqual(['NODE_EXTRA_CA_CERTS']);
    removeCopiedVariables(file);
    expect(readFileSync(file, 'utf8')).toBe('NODE_EXTRA_CA_CERTS=/etc/ca.pem\n');
    writeFileSync(file, 'HOLDFAST_OTLP="logs"\n');
    removeCopiedVariables(file);
    expect([existsSync(file), ownVariables(file)]).toEqual([false, []]);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
