import { z } from 'zod';
import type { Session } from './agent-session.js';

export interface Tool<Args = unknown> {
  readonly name: string;
  readonly description: string;
  readonly input: z.ZodType<Args>;
  /** What it does to proposals. Absent if it only reads. */
  readonly effect?: 'adds' | 'removes';
  /** Reports whether the result must not be cut. Only for results whose size depends on no user's data. */
  readonly isWhole?: (args: Args) => boolean;
  /** Throws CliFailure. */
  readonly run: (session: Session, args: Args) => Promise<object>;
}

/** Declares a tool. The SDK checks the arguments against `input` before it calls `run`. */
export const tool = <Args>(declaration: Tool<Args>): Tool => declaration as Tool;

/** A name or id. It may become a segment of a path, where `.` and `..` would lead to another route even when they are encoded. */
export const identifier = (description: string): z.ZodString =>
  z
    .string()
    .max(200)
    .regex(/^[A-Za-z0-9][A-Za-z0-9_.-]*$/, 'Expected a name or id: a letter or digit, then letters, digits, hyphens, underscores and dots.')
    .describe(description);

export const CLUSTER = identifier('The name or id of a cluster.');

/** The API checks the format, and its error says what is wrong. */
export const time = (description: string): z.ZodOptional<z.ZodString> => z.string().max(40).describe(`${description} ISO 8601 with a zone.`).optional();
