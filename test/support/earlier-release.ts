import { spawnSync } from 'node:child_process';
import { REPOSITORY_ROOT } from './repository-root.js';

/** Returns the full id of a commit. Throws with what to do if this clone lacks it, as a shallow clone or an unpacked archive does. */
export const requireCommit = (name: string): string => {
  const { status, stdout, stderr } = spawnSync('git', ['rev-parse', '--verify', '--quiet', `${name}^{commit}`], { cwd: REPOSITORY_ROOT, encoding: 'utf8' });
  if (status === 0) return stdout.trim();
  throw new Error(`The upgrade test needs commit ${name}, which this clone does not have. Fetch the history: git fetch --unshallow. ${stderr ?? ''}`.trim());
};

/**
 * Returns a shell script that replaces the sources in the working directory with those of a commit of `$SOURCE`, and keeps what was built, as
 * `git pull` does. The dashboard is left out: its build takes long, and it stores nothing. ./holdfast then installs that commit's packages.
 */
export const checkOut = (commit: string): string => `
[ ! -f .sources ] || grep -v '/$' .sources | xargs -d '\\n' rm -f
git -C "$SOURCE" archive ${commit} >.archive
tar -xvmf .archive --exclude=services/dashboard --exclude=test/histories >.sources
rm -rf .archive services/dashboard`;
