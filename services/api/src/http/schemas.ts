import type { Fault } from '@holdfast/domain';
import { applyDecorators, HttpCode, Injectable, StandardSchemaValidationPipe } from '@nestjs/common';
import { ApiOperation, ApiResponse } from '@nestjs/swagger';
import { z } from 'zod';
import { malformed } from '../problems/problem.js';

/** Checks bodies and queries against their zod schema and reports all faults at once. */
@Injectable()
export class ValidationPipe extends StandardSchemaValidationPipe {
  constructor() {
    super({ exceptionFactory: (issues) => malformed((issues as readonly z.core.$ZodIssue[]).flatMap(faultsOf)) });
  }
}

const CODES: Readonly<Record<string, string>> = {
  too_small: 'too-small',
  too_big: 'too-big',
  invalid_format: 'wrong-format',
  invalid_value: 'unknown-value',
  invalid_union: 'unknown-value',
};

const faultsOf = (issue: z.core.$ZodIssue): Fault[] => {
  const field = issue.path.map(String).join('.');
  if (issue.code === 'unrecognized_keys') {
    return issue.keys.map((key) => ({ field: field === '' ? key : `${field}.${key}`, code: 'unknown-field', detail: 'There is no such field.' }));
  }
  if (issue.code === 'invalid_type') {
    return [isMissing(issue) ? { field, code: 'required', detail: 'It is required.' } : { field, code: 'wrong-type', detail: `Expected ${issue.expected}.` }];
  }
  const ownCode: unknown = issue.code === 'custom' ? issue.params?.['code'] : undefined;
  return [{ field, code: typeof ownCode === 'string' ? ownCode : (CODES[issue.code] ?? 'invalid'), detail: sentence(issue.message) }];
};

// zod reports a missing field only in its message.
const isMissing = (issue: z.core.$ZodIssue): boolean => /received undefined$/.test(issue.message);
const sentence = (text: string): string => (text.endsWith('.') ? text : `${text}.`);

/** Parses the value. Throws one Problem that lists all validation errors. */
export const validated = <Schema extends z.ZodType>(schema: Schema, value: unknown): z.output<Schema> => {
  const result = schema.safeParse(value);
  if (!result.success) throw malformed(result.error.issues.flatMap(faultsOf));
  return result.data;
};

export const LIMIT_MAX = 500;
const LIMIT_DEFAULT = 100;

/** Query parameters arrive as strings. */
const wholeNumber = (least: number, most: number) =>
  z
    .string()
    .regex(/^\d{1,9}$/, 'Expected a whole number.')
    .transform(Number)
    .pipe(z.int().min(least).max(most));

export const instant = z.iso
  .datetime({ offset: true, error: 'Expected a time such as 2030-01-31T12:00:00Z.' })
  .transform((text) => new Date(text));

export const flag = z.enum(['true', 'false']).transform((text) => text === 'true');

/** Query parameters common to all lists. */
export const pageFields = {
  limit: wholeNumber(1, LIMIT_MAX).optional().meta({ description: `1 to ${LIMIT_MAX}; ${LIMIT_DEFAULT} when absent.` }),
  cursor: z.string().max(1000).regex(/^[A-Za-z0-9_-]+$/, 'It is not a cursor of this list.').optional().meta({ description: '`nextCursor` of the page before.' }),
  minPosition: z.string().regex(/^[0-9a-f]{16}-[0-9a-f]{16}$/, 'It is not a position.').optional().meta({ description: 'Waits up to 2 s until the list has seen this fact; 503 when it has not.' }),
};

export const pageOf = (query: { limit?: number | undefined; cursor?: string | undefined }): { limit: number; cursor?: string } => ({
  limit: query.limit ?? LIMIT_DEFAULT,
  ...(query.cursor === undefined ? {} : { cursor: query.cursor }),
});

/** An optional field of every request that changes something. */
const REASON_MAX = 500;
export const reason = z.string().max(REASON_MAX).optional().meta({ description: 'Why; goes into the facts.' });

/** `a,b` → ['a', 'b']. */
export const commaList = z
  .string()
  .max(2000)
  .transform((text) => text.split(',').filter((part) => part !== ''));

/** The response schema of a list. */
export const listOf = <Row extends z.ZodType>(id: string, row: Row) => z.object({ items: z.array(row), nextCursor: z.string().optional() }).meta({ id });

/** Status, documented shape and summary of a route's response, in one place. */
export const Answers = (status: number, summary: string, schema?: z.ZodType): MethodDecorator =>
  applyDecorators(HttpCode(status), ApiOperation({ summary }), ApiResponse({ status, description: summary, ...(schema === undefined ? {} : { standardSchema: schema }) }));
