import { isIP } from 'node:net';
import { messageOf } from '@holdfast/domain';
import { escapeLine, showDuration } from '../output/format.js';
import type { Check } from './checks.js';
import { Skipped, type Session } from './session.js';

export interface CheckResult {
  readonly name: string;
  readonly outcome: 'passed' | 'failed' | 'skipped' | 'interrupted' | 'not-run';
  readonly durationMs?: number;
  readonly detail?: string;
}

export interface Report {
  readonly outcome: 'passed' | 'failed' | 'interrupted';
  /** Versions, provider, region and the like. */
  readonly setup: Readonly<Record<string, string | undefined>>;
  readonly checks: readonly CheckResult[];
}

/** One line without URLs, which may hold logins, and without IP addresses. */
const publishable = (message: string): string =>
  message
    .replaceAll(/\b[a-z][a-z0-9+]*:\/\/\S+/gi, '[url]')
    .replaceAll(/\barn:aws\S+/g, '[arn]')
    .replaceAll(/\b\d{1,3}(?:\.\d{1,3}){3}\b|(?<=ip:)\d+(?:-\d+){3}/g, '[address]')
    .replaceAll(/[0-9a-f]*:[0-9a-f:]*[0-9a-f]/gi, (word) => (isIP(word) === 0 ? word : '[address]'))
    .replaceAll(/\s+/g, ' ')
    .trim();

/** Never throws. */
export const runCheck = async ({ context, clock, signal }: Session, [name, run]: Check): Promise<CheckResult> => {
  const start = clock.now();
  const took = (): number => Math.round(clock.now() - start);
  context.say(`${name} …`);
  try {
    await run();
    return { name, outcome: 'passed', durationMs: took() };
  } catch (error) {
    const outcome = error instanceof Skipped ? 'skipped' : signal.aborted ? 'interrupted' : 'failed';
    context.say(`  ${outcome}: ${escapeLine(messageOf(error))}`);
    return { name, outcome, durationMs: took(), detail: publishable(messageOf(error)) };
  }
};

export const outcomeOf = (checks: readonly CheckResult[]): Report['outcome'] =>
  (['failed', 'interrupted'] as const).find((bad) => checks.some(({ outcome }) => outcome === bad)) ?? 'passed';

/** As Markdown. */
export const renderReport = ({ outcome, setup, checks }: Report): string => {
  const skipped = checks.filter((check) => check.outcome === 'skipped').length;
  const row = (name: string, result: string, time: string): string => `| ${name.padEnd(18)} | ${result.padEnd(11)} | ${time.padEnd(11)} |`;
  const lines = [
    `### Holdfast self-test: ${outcome}${skipped === 0 ? '' : ` (${skipped} skipped)`}`,
    ...Object.entries(setup).flatMap(([key, value]) => (value === undefined ? [] : [`- ${key}: ${value}`])),
    '',
    row('check', 'result', 'time'),
    row('---', '---', '---'),
    ...checks.map((check) => row(check.name, check.outcome, check.durationMs === undefined ? '' : showDuration(check.durationMs))),
    ...checks.flatMap(({ name, detail }) => (detail === undefined ? [] : ['', `**${name}**: ${detail}`])),
  ];
  return `${lines.map(escapeLine).join('\n')}\n`;
};
