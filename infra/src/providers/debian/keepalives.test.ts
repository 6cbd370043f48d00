import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readScript } from '../../scripts/index.js';

const LOWER_KEEPALIVES = readScript(import.meta.url, 'scripts/lower-keepalives.sh');
const RESTORE_KEEPALIVES = `${readScript(import.meta.url, 'scripts/removal.sh')}restore_keepalives`;
const folder = mkdtempSync(join(tmpdir(), 'keepalives-'));
afterAll(() => rmSync(folder, { recursive: true }));

it("lowers the kernel's defaults, also for later boots, spares a value of the owner's, and takes all back", () => {
  const before = { time: 7200, intvl: 75, probes: 4 };
  for (const [name, value] of Object.entries(before)) writeFileSync(join(folder, `tcp_keepalive_${name}`), `${value}\n`);
  const after = (script: string) => {
    execFileSync('sh', ['-c', script.replaceAll(/\/proc\/sys\/net\/ipv4|\/etc\/sysctl\.d/g, folder)]);
    return Object.keys(before).map((name) => Number(readFileSync(join(folder, `tcp_keepalive_${name}`), 'utf8')));
  };
  for (let round = 0; round < 2; round += 1) expect(after(LOWER_KEEPALIVES)).toEqual([30, 10, 4]);
  expect(readFileSync(join(folder, '60-holdfast-keepalives.conf'), 'utf8')).toContain('\nnet.ipv4.tcp_keepalive_time = 30\n');
  for (let round = 0; round < 2; round += 1) expect(after(RESTORE_KEEPALIVES)).toEqual(Object.values(before));
  expect(readdirSync(folder)).toHaveLength(3);
});
