import type { Problem } from '@holdfast/client';

/** Exit codes of the CLI. */
export const EXIT = {
  ok: 0,
  /** The operation failed or was undone, or a local error occurred. */
  failed: 1,
  /** Refused or malformed. */
  refused: 2,
  /** The operation is stuck and waits for a person. */
  stuck: 3,
  /** The API cannot be reached, or cannot serve now. */
  unreachable: 4,
  /** `apply`: the clusters differ from the file. */
  differs: 5,
  interrupted: 130,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** application/problem+json, as the API returns it and as `--json` prints it. */
export type { Problem };

/** Ends the command with a message and a code; `next` is the command that helps. */
export class CliFailure extends Error {
  override readonly name = 'CliFailure';
  constructor(
    readonly exitCode: ExitCode,
    readonly problem: Problem,
    readonly next?: string,
  ) {
    super(problem.detail ?? problem.title);
  }
}

export const malformed = (detail: string): CliFailure => new CliFailure(EXIT.refused, { title: 'The command is malformed', code: 'malformed-command', detail });
