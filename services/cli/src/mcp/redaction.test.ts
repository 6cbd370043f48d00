import { describe, expect, it } from '@jest/globals';
import { CommandFailed } from '@holdfast/domain';
import { redacted } from './redaction.js';

describe('a result for an agent', () => {
  it.each([3, 'timeout', 'cancelled'] as const)('names a command that ended with %s, without its arguments and output', (exitCode) => {
    const { message } = new CommandFailed('cl-1a-n1', ['psql', '-c', 'select card\nfrom payments'], exitCode, 'ERROR: card 4111\nDETAIL: row 7');
    const problem = { code: 'command-failed', message, node: 'shop-1', command: 'psql -c select card from payments', outputTail: 'ERROR: card 4111' };
    const short = `On cl-1a-n1: psql ended with ${exitCode}. [output withheld]`;
    expect(redacted({ steps: [{ problem }], sentence: `Step load failed: ${message}` })).toEqual({
      steps: [{ problem: { code: 'command-failed', message: short, node: 'shop-1' } }],
      sentence: `Step load failed: ${short}`,
    });
  });

  it('has no output of a command without arguments', () => {
    expect(redacted([new CommandFailed('m1', ['sync'], 1, 'private').message])).toEqual(['On m1: sync ended with 1. [output withheld]']);
  });

  it('has no log after the first line of a message', () => {
    expect(redacted({ cause: 'shop-1: it did not start.\r\nSTATEMENT: select 1\nFATAL: no' })).toEqual({
      cause: 'shop-1: it did not start. [output withheld]',
    });
  });

  it('has no password of a URL, even in a document', () => {
    const url = 'postgres://app:p@ss:word@db.example.org:5432/shop';
    const hidden = 'postgres://app:***@db.example.org:5432/shop';
    expect(redacted({ reason: `From ${url} today`, document: { url } })).toEqual({ reason: `From ${hidden} today`, document: { url: hidden } });
  });

  it('keeps remedies, URLs without passwords, and the lines of a document', () => {
    const harmless = { command: './holdfast clusters repair shop', url: 'ssh://borg@vault:22/shop', lag: null, document: { hostKey: 'one\ntwo' } };
    expect(redacted(harmless)).toEqual(harmless);
  });
});
