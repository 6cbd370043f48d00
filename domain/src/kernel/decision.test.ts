import { accept, messageOf, never, refuse } from './decision.js';

describe('a decision', () => {
  it('carries events when accepted', () => {
    expect(accept({ type: 'Happened', data: {} })).toEqual({ accepted: true, events: [{ type: 'Happened', data: {} }] });
  });
  it('carries a code and a sentence when refused', () => {
    expect(refuse('invalid', 'no', 'No.')).toEqual({ accepted: false, refusal: { kind: 'invalid', code: 'no', detail: 'No.' } });
    expect(refuse('invalid', 'no', 'No.', { operation: 'x' }).refusal.extra).toEqual({ operation: 'x' });
  });
});

describe('a branch that cannot be reached', () => {
  it('is a bug that names the case when it is reached', () => {
    expect(() => never({ type: 'NodePainted' } as never)).toThrow('Unhandled case: {"type":"NodePainted"}');
  });
});

describe('what was thrown', () => {
  it('has a message, also when it is no error', () => expect([new Error('full'), 'full'].map(messageOf)).toEqual(['full', 'full']));
});
