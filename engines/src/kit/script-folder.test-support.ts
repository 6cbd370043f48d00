import { spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach } from '@jest/globals';

/** Stands for a machine's data directory, and is empty before each test. Programs in its `bin` replace the system's. */
export class ScriptFolder {
  path = '';

  constructor() {
    beforeEach(() => void (this.path = mkdtempSync(join(tmpdir(), 'holdfast-script-'))));
    afterEach(() => rmSync(this.path, { recursive: true }));
  }

  /** The files are executable. */
  write(files: Readonly<Record<string, string>>): void {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(this.path, name)), { recursive: true });
      writeFileSync(join(this.path, name), text, { mode: 0o700 });
    }
  }

  read(name: string): string | undefined {
    return existsSync(join(this.path, name)) ? readFileSync(join(this.path, name), 'utf8').trimEnd() : undefined;
  }

  setAge(name: string, hours: number): void {
    const seconds = Date.now() / 1000 - hours * 3600;
    utimesSync(join(this.path, name), seconds, seconds);
  }

  run(shell: 'sh' | 'bash', script: string, ...values: readonly string[]): SpawnSyncReturns<string> {
    const env = { PATH: `${this.path}/bin:/usr/bin:/bin` };
    return spawnSync(shell, ['-c', script, shell, ...values], { cwd: this.path, env, encoding: 'utf8', timeout: 60_000 });
  }
}
