import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { identityIn, type Identity } from '@holdfast/domain';

interface Wanted {
  /** Without one, it is a root. */
  readonly issuer?: Identity;
  /** Arguments of `-newkey`. */
  readonly key?: string;
  readonly days?: number;
  readonly basicConstraints?: string;
  readonly keyUsage?: string;
  readonly extensions?: readonly string[];
}

/** A CA that OpenSSL has made, as a company's would be. */
export const companyCa = (name: string, wanted: Wanted = {}): Identity => {
  const { issuer, key = 'ec -pkeyopt ec_paramgen_curve:P-384', days = 365, basicConstraints = 'CA:TRUE', keyUsage = 'keyCertSign' } = wanted;
  const extensions = [`basicConstraints=critical,${basicConstraints}`, `keyUsage=critical,${keyUsage}`, ...(wanted.extensions ?? [])];
  const folder = mkdtempSync(join(tmpdir(), 'company-ca-'));
  try {
    writeFileSync(join(folder, 'issuer.pem'), `${issuer?.key}${issuer?.certificate}`);
    const words = `req -config /dev/null -x509 -noenc -keyout - -days ${days} -newkey ${key}${issuer ? ' -CA issuer.pem -CAkey issuer.pem' : ''}`.split(' ');
    const argv = [...words, '-subj', `/O=Example/CN=${name}`, ...extensions.flatMap((each) => ['-addext', each])];
    return identityIn(execFileSync('openssl', argv, { cwd: folder, encoding: 'utf8', stdio: 'pipe' }));
  } finally {
    rmSync(folder, { recursive: true });
  }
};
