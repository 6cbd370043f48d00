import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

export const ARCHITECTURE = execFileSync('dpkg', ['--print-architecture'], { encoding: 'utf8' }).trim();

export const writeWithFolder = (path: string, content: string | Buffer): void => {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
};

const sha256Of = (content: string | Buffer): string => createHash('sha256').update(content).digest('hex');

/** Keys and signatures are made at this time, so that a key that is valid for a day has expired. */
const LONG_AGO = '20240101T000000!';

/** A package with files. */
export interface FilledPackage {
  readonly version: string;
  readonly depends: string;
  /** Packages whose files it may overwrite. */
  readonly replaces?: string;
  /** Writes its files below this folder. */
  readonly fill: (root: string) => void;
}

/** Makes keys, and apt repositories that are signed with them. */
export class AptPublisher {
  private readonly home = mkdtempSync(join(tmpdir(), 'gnupg-'));

  /** Returns the fingerprint. */
  newKey(name: string, validFor: 'never' | '1d' = 'never'): string {
    const status = this.gpg(['--status-fd', '1', '--passphrase', '', '--quick-generate-key', name, 'ed25519', 'sign', validFor]);
    return /KEY_CREATED \w (\w{40})/.exec(status)?.[1] ?? '';
  }

  publicKeys(...fingerprints: readonly string[]): string {
    return this.gpg(['--armor', '--export', ...fingerprints]);
  }

  /** @param packages by name; one that has only a version is empty */
  publish(folder: string, suite: string, fingerprint: string, packages: Readonly<Record<string, string | FilledPackage>>): void {
    const index = Object.entries(packages)
      .map(([name, one]) => this.build(folder, name, typeof one === 'string' ? { version: one } : one))
      .join('\n');
    const indexPath = `main/binary-${ARCHITECTURE}/Packages`;
    writeWithFolder(join(folder, 'dists', suite, indexPath), index);
    const head = `Suite: ${suite}\nCodename: ${suite}\nDate: Mon, 01 Jan 2024 00:00:00 UTC\nComponents: main\nArchitectures: ${ARCHITECTURE}\n`;
    const release = `${head}SHA256:\n ${sha256Of(index)} ${index.length} ${indexPath}\n`;
    writeFileSync(join(folder, 'dists', suite, 'InRelease'), this.gpg(['--local-user', fingerprint, '--clearsign'], release));
  }

  close(): void {
    execFileSync('gpgconf', ['--homedir', this.home, '--kill', 'gpg-agent']);
    rmSync(this.home, { recursive: true, force: true });
  }

  /** Returns the package's entry in the index. */
  private build(folder: string, name: string, { version, depends, replaces, fill }: Partial<FilledPackage>): string {
    const needs = `${depends === undefined ? '' : `Depends: ${depends}\n`}${replaces === undefined ? '' : `Replaces: ${replaces}\n`}`;
    const control = `Package: ${name}\nVersion: ${version}\nArchitecture: all\n${needs}Maintainer: Test <test@example.test>\nDescription: for tests\n`;
    const tree = join(this.home, 'trees', name);
    fill?.(tree);
    writeWithFolder(join(tree, 'DEBIAN/control'), control);
    mkdirSync(folder, { recursive: true });
    const file = join(folder, `${name}.deb`);
    execFileSync('dpkg-deb', ['-Znone', '--build', tree, file], { stdio: 'pipe' });
    return `${control}Filename: ${name}.deb\nSize: ${statSync(file).size}\nSHA256: ${sha256Of(readFileSync(file))}\n`;
  }

  private gpg(argv: readonly string[], input = ''): string {
    const options = ['--homedir', this.home, '--batch', '--pinentry-mode', 'loopback', '--faked-system-time', LONG_AGO];
    return execFileSync('gpg', [...options, ...argv], { input, encoding: 'utf8', stdio: 'pipe' });
  }
}
