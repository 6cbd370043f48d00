import { describe, expect, it } from '@jest/globals';
import { withCommandName, withCommandNameIn } from './command-name.js';

describe('withCommandName', () => {
  it('renames commands, and no paths', () => {
    const paths = '../holdfast ./holdfast.env ./holdfast-backups ./holdfast/keys';
    expect(withCommandName('$& x', `Run ./holdfast up, or (./holdfast). ${paths}`)).toBe(`Run $& x up, or ($& x). ${paths}`);
  });
});

describe('withCommandNameIn', () => {
  const text = './holdfast up';

  it("renames in Holdfast's own sentences, at any depth", () => {
    const document = (command: string): object => ({ items: [{ advice: command, count: 1, ended: null }], warnings: [command], problem: { message: command } });
    expect(withCommandNameIn('holdfast', document(text))).toEqual(document('holdfast up'));
  });

  it.each(['undo', 'dataAtRisk', 'summary', 'notes', 'evidence', 'howToEnable'])('renames in %s', (field) => {
    expect(withCommandNameIn('holdfast', { plan: { [field]: text } })).toEqual({ plan: { [field]: 'holdfast up' } });
  });

  it("leaves users' data, logs and stored facts alone", () => {
    const document = { reason: text, query: text, lines: [{ message: text }], data: { advice: text }, parameters: { command: text }, at: new Date(0) };
    expect(withCommandNameIn('holdfast', document)).toBe(document);
  });
});
