import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY_ROOT } from './repository-root.js';

/** Returns the full id of a commit. Throws with what to do if this clone lacks it, as a shallow clone or an unpacked archive does. */
export const requireCommit = (name: string): string => {
  const { status, stdout, stderr } = spawnSync('git', ['rev-parse', '--verify', '--quiet', `${name}^{commit}`], { cwd: REPOSITORY_ROOT, encoding: 'utf8' });
  if (status === 0) return stdout.trim();
  throw new Error(`The upgrade test needs commit ${name}, which this clone does not have. Fetch the history: git fetch --unshallow. ${stderr ?? ''}`.trim());
};

/** A shell script that gives the working directory the npm packages of the repository `$SOURCE`, by hard links where it can. */
export const SHARE_PACKAGES = `
for modules in $(cd "$SOURCE" && find . -maxdepth 3 -name node_modules -prune); do
  mkdir -p "$modules"
  cp -alT "$SOURCE/$modules" "$modules" 2>/dev/null || cp -aT "$SOURCE/$modules" "$modules"
done
rm -f node_modules/.holdfast-*
# Earlier versions did not have these types, and do not compile with them.
rm -rf node_modules/@types/ms`;

/**
 * Returns a shell script that replaces the sources in the working directory with those of a commit of `$SOURCE`, and keeps what was built, as
 * `git pull` does. The dashboard is left out: its build takes long, and it stores nothing. The stamp keeps ./holdfast from installing packages.
 */
export const checkOut = (commit: string): string => `
[ ! -f .sources ] || grep -v '/$' .sources | xargs -d '\\n' rm -f
git -C "$SOURCE" archive ${commit} >.archive
tar -xvmf .archive --exclude=services/dashboard --exclude=test/histories >.sources
rm -rf .archive services/dashboard
sha256sum <package-lock.json | cut -d ' ' -f 1 >node_modules/.holdfast-installed`;

interface LockedPackage {
  readonly version: string;
  readonly integrity?: string;
  readonly dev?: true;
  readonly optional?: true;
}

/** Returns a shell script that adds the npm packages which a commit runs with and which are no longer installed. They are checked against its lock file. */
export const addFormerPackages = (commit: string): string => {
  const lock = execFileSync('git', ['show', `${commit}:package-lock.json`], { cwd: REPOSITORY_ROOT, encoding: 'utf8', maxBuffer: 16 * 1024 ** 2 });
  return Object.entries((JSON.parse(lock) as { packages: Record<string, LockedPackage> }).packages)
    .filter(([path, { integrity, dev, optional }]) => integrity !== undefined && !dev && !optional && !existsSync(join(REPOSITORY_ROOT, path)))
    .map(
      ([path, { version, integrity = '' }]) => `
archive=$(npm pack --silent --ignore-scripts --prefer-offline ${path.replace(/.*node_modules\//, '')}@${version})
echo "${Buffer.from(integrity.replace('sha512-', ''), 'base64').toString('hex')}  $archive" | sha512sum --check --quiet
mkdir -p ${path} && tar -xzf "$archive" -C ${path} --strip-components=1`,
    )
    .join('');
};
