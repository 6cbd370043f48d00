import { quoteForShell } from './shell.js';

it('quotes each word, also one with a quote', () => {
  expect(quoteForShell(['$a b', "it's"])).toBe(`'$a b' 'it'\\''s'`);
});
