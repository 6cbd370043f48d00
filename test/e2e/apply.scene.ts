import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import type { Report } from '../../services/cli/src/apply/report.js';
import type { TestStack } from '../support/test-stack.js';

export interface Applied extends Partial<Report> {
  readonly exitCode: number;
  readonly code?: string;
  readonly detail?: string;
  readonly proposalId?: string;
  /** Standard output and standard error. */
  readonly output: string;
}

let files = 0;

/** Writes a new file, and returns its path. */
export const fileWith = ({ configuration }: TestStack, text: string): string => {
  const file = join(configuration.home, `clusters-${(files += 1)}.yaml`);
  writeFileSync(file, text);
  return file;
};

export const applyFile = async (stack: TestStack, file: string, options: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Promise<Applied> => {
  const { exitCode, stdout, stderr } = await stack.cliWith(env, 'apply', '-f', file, '--json', ...options);
  return { ...(JSON.parse(stdout) as Report), exitCode, output: stdout + stderr };
};

/** Each change as `key status`. */
export const outcomeOf = ({ clusters = [] }: Applied): string[] => clusters.flatMap(({ changes }) => changes.map(({ key, status }) => `${key} ${status}`));

/** Shows the output if the code is another. */
export const expectExit = (applied: Applied, exitCode: number): Applied => {
  expect(applied.exitCode === exitCode ? exitCode : `${applied.exitCode}: ${applied.output}`).toBe(exitCode);
  return applied;
};

/** Applies the text, and expects the next plan to be empty. */
export const converge = async (stack: TestStack, text: string, ...options: string[]): Promise<Applied> => {
  const file = fileWith(stack, text);
  const applied = expectExit(await applyFile(stack, file, options), 0);
  expectExit(await applyFile(stack, file, ['--plan-only']), 0);
  return applied;
};
