import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, resolve } from 'node:path';

/** A temporary data directory in which tests run a node's real programs. Stand-ins for other programs are first on its PATH. */
export class NodeFolder {
  readonly path = mkdtempSync(`${tmpdir()}/node-folder-`);
  /** The command of the service that was defined last. */
  service: readonly string[] = [];

  readonly machine = {
    dataDirectory: this.path,
    fileExists: async (name: string) => existsSync(resolve(this.path, name)),
    readFile: async (name: string) => readFileSync(resolve(this.path, name), 'utf8'),
    writeFile: async (name: string, text: string) => this.write(name, text),
    removePath: async (name: string) => this.remove(name),
    run: async ({ argv }: { argv: readonly string[] }) => this.run(argv),
    ensureService: async ({ argv }: { argv: readonly string[] }) => void (this.service = argv),
    ensureSoftware: async () => ({ binDirectory: `${this.path}/usr/bin` }),
    serviceStatus: async () => ({ state: this.service.length > 0 ? 'running' : 'absent' }),
  };

  write(name: string, content: string | Buffer): void {
    mkdirSync(dirname(resolve(this.path, name)), { recursive: true });
    writeFileSync(resolve(this.path, name), content, { mode: 0o700 });
  }

  /** A missing file is empty. */
  read(name: string): string {
    return existsSync(resolve(this.path, name)) ? readFileSync(resolve(this.path, name), 'latin1') : '';
  }

  standIn(program: string, script: string): void {
    this.write(`usr/bin/${program}`, `#!/bin/sh\n${script}\n`);
  }

  run([program = '', ...words]: readonly string[], input = '', variables = {}) {
    // Without a level, bash takes the socket on its input for a remote login, and reads ~/.bashrc.
    const env = { SHLVL: '1', PATH: `${this.path}/usr/bin:${process.env['PATH']}`, ...variables };
    const { status, stdout, stderr } = spawnSync(program, words, { cwd: this.path, env, input, encoding: 'latin1', timeout: 60_000 });
    return { status, stdout, stderr };
  }

  remove(name = '.'): void {
    rmSync(resolve(this.path, name), { recursive: true, force: true });
  }
}
