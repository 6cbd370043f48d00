import { createHash, createHmac } from 'node:crypto';
import { afterAll, expect, it } from '@jest/globals';
import { ScratchMachine } from './scratch-machine.test-support.js';

const machine = new ScratchMachine();
afterAll(() => machine.remove());

const SIGN = `while (<STDIN>) { chomp; my ($secret, $text) = split / /, $_, 2; my $packet = signed($secret, $text);
  print join(',', $packet, map { 0 + !!is_signed($secret, $_) } $packet, "x$packet", "$packet\\0", substr($packet, 0, -1), $text), "\\n" }
  print $INC{'Digest/SHA.pm'} ? 'library' : 'own';`;

it.each([
  ['library', ''],
  ['own', 'BEGIN { @INC = grep { /perl-base/ } @INC }'],
])('signs as OpenSSL does at every length, and accepts nothing else, with %s code', async (code, modules) => {
  const samples = Array.from({ length: 200 }, (_, length) => {
    const secret = createHash('sha256').update(String(length)).digest('hex');
    return { secret, text: `${secret} `.repeat(4).slice(0, length) };
  });
  machine.install('hmac.pl', (text) => `use strict; use warnings; ${modules}\n${text}${SIGN}`);
  const { child, ended } = machine.start('hmac.pl');
  child.stdin.end(samples.map(({ secret, text }) => `${secret} ${text}\n`).join(''));
  const lines = samples.map(({ secret, text }) => `${text} ${createHmac('sha256', secret).update(text).digest('hex').slice(0, 32)},1,0,0,0,0`);
  expect(await ended).toEqual({ code: 0, stderr: '', stdout: [...lines, code].join('\n') });
});
