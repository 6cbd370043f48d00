// Uses git to identify the tree under test.
import { spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { root } from './run-limited.mjs';

const GIT_MS = 60_000;

const git = (folder, argv, env = {}) => {
  const { status, stdout } = spawnSync('git', ['-c', `safe.directory=${folder}`, ...argv], { cwd: folder, encoding: 'utf8', timeout: GIT_MS, maxBuffer: 256 * 1024 * 1024, env: { ...process.env, ...env } });
  return status === 0 ? stdout.replace(/\n$/, '') : undefined;
};

/**
 * Returns the git tree id of the current files, committed or not: the same in every clone of the same commit, whenever it was
 * made, and another one after each change. Files that git ignores, and `except`, do not count. Returns undefined without git.
 */
export const treeId = (except = [], folder = root) => {
  const [index, objects] = ['index', 'objects'].map((name) => git(folder, ['rev-parse', '--git-path', name]));
  if (index === undefined || objects === undefined) return undefined;
  const scratch = mkdtempSync(join(tmpdir(), 'holdfast-tree-'));
  try {
    // Use a temporary index and object directory, so that the repository is not modified.
    const env = { GIT_INDEX_FILE: join(scratch, 'index'), GIT_OBJECT_DIRECTORY: join(scratch, 'objects'), GIT_ALTERNATE_OBJECT_DIRECTORIES: resolve(folder, objects) };
    mkdirSync(env.GIT_OBJECT_DIRECTORY);
    if (existsSync(resolve(folder, index))) copyFileSync(resolve(folder, index), env.GIT_INDEX_FILE);
    if (git(folder, ['add', '--all', '.'], env) === undefined) return undefined;
    if (except.length > 0) git(folder, ['rm', '--cached', '--quiet', '--ignore-unmatch', '--force', '--', ...except], env);
    return git(folder, ['write-tree'], env);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
};

/** Returns the files that are or would be committed. Throws without git. */
export const projectFiles = (folder = root) => {
  const listed = git(folder, ['ls-files', '--cached', '--others', '--exclude-standard', '-z']);
  if (listed === undefined) throw new Error(`git cannot list the files of ${folder}. Run this in a clone of the repository.`);
  return listed.split('\0').filter((path) => path !== '' && existsSync(join(folder, path)));
};

export const hasCommit = (commit, folder = root) => git(folder, ['cat-file', '-e', `${commit}^{commit}`]) !== undefined;

/** CI's turn: the number of commits. A shallow clone cannot count them, and takes a number from the commit's id. */
export const turnOf = (folder = root) =>
  git(folder, ['rev-parse', '--is-shallow-repository']) === 'true'
    ? Number.parseInt(git(folder, ['rev-parse', 'HEAD']).slice(0, 6), 16)
    : Number(git(folder, ['rev-list', '--count', 'HEAD']) ?? 0);

/** @type {(folder?: string, except?: string[]) => { commit?: string, isDirty: boolean }} */
export const headOf = (folder = root, except = []) => ({
  commit: git(folder, ['rev-parse', 'HEAD']),
  isDirty: git(folder, ['status', '--porcelain', '--', '.', ...except.map((path) => `:!${path}`)]) !== '',
});
