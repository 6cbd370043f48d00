import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { afterAll, describe, expect, it } from '@jest/globals';
import * as fc from 'fast-check';
import { renderProgram } from './node-program.js';

/** HOLDFAST_TEST_RUNS makes each property try more examples. */
const RUNS = { numRuns: Number(process.env['HOLDFAST_TEST_RUNS'] ?? 200) };
const ALLOWED = ['set', 'hset', 'pfcount', 'xgroup|create', 'multi'];
const MEMORY_KIB_MAX = 200_000;

/**
 * A mode of the real program in which the network is a list of pieces. Each line of standard input is a parser and the pieces in hexadecimal;
 * each line of output is what the parser has produced, and the error that has ended it.
 */
const ON_PIECES = String.raw`
my (@pieces, $out);
{
  no warnings;
  *flush = sub { $out .= $_[0]{output}; $_[0]{output} = '' };
  *pass_back = sub { 1 };
  *fill = sub { @pieces or die "ended\n"; $_[0]{buffer} .= shift @pieces };
}
sub mode_pieces {
  while (my $line = <STDIN>) {
    my ($parser, @words) = split ' ', $line;
    ($out, @pieces) = ('', map { pack 'H*', $_ } @words);
    my $replica = connection('The replica');
    my $c = connection('The source', replica => $replica);
    eval { $parser eq 'reply' ? ($out = json(reply($c))) : $parser eq 'greet' ? ($out = join ' ', greet($c)) : main->can($parser)->($c, $replica) };
    flush($replica);
    print unpack('H*', $out), ' ', unpack('H*', $@), "\n";
  }
}
`;
const program = renderProgram([
  ['mode', 'pieces'],
  ['allowed', ...ALLOWED],
  ['password', 'secret'],
]).replace('my ($mode) =', (main) => ON_PIECES + main);
const perl = spawn('sh', ['-c', `ulimit -v ${MEMORY_KIB_MAX} && exec perl /dev/fd/3 3<<'PROGRAM'\n${program}PROGRAM`], {
  env: { PATH: process.env['PATH'], LC_ALL: 'C' },
});
const answers = createInterface(perl.stdout)[Symbol.asyncIterator]();
afterAll(async () => {
  perl.stdin.end();
  if (perl.exitCode === null && perl.signalCode === null) await once(perl, 'exit');
});

/** Texts are bytes, as Latin-1. */
const parse = async (parser: string, stream: string, cuts: readonly number[] = []): Promise<{ out: string; error: string }> => {
  const ends = [...new Set([...cuts.map((cut) => cut % (stream.length + 1)), stream.length])].sort((one, other) => one - other);
  const pieces = ends.map((end, at) => Buffer.from(stream.slice(ends[at - 1] ?? 0, end), 'latin1').toString('hex'));
  perl.stdin.write(`${parser} ${pieces.join(' ')}\n`);
  const answer = await answers.next();
  if (answer.done === true) throw new Error('The program has crashed, or run out of memory.');
  const [out = '', error = ''] = answer.value.split(' ').map((hex) => Buffer.from(hex, 'hex').toString('latin1'));
  return { out, error };
};

const bulk = (word: string): string => `$${word.length}\r\n${word}\r\n`;
const encode = (words: readonly string[]): string => `*${words.length}\r\n${words.map(bulk).join('')}`;

const byte = fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code));
const token = fc.constantFrom(
  '\r\n',
  '\n',
  '*1\r\n',
  '*2\r\n',
  '$3\r\n',
  '$0\r\n',
  '$-1\r\n',
  '*-1\r\n',
  '+OK\r\n',
  bulk('SET'),
  bulk('ACL'),
  bulk('HSETEX'),
  '$',
  '*',
);
const length = fc.tuple(fc.constantFrom('*', '$'), fc.oneof(fc.nat(40_000_000), fc.bigInt())).map(([kind, count]) => `${kind}${count}\r\n`);
const bytes = fc.string({ unit: fc.oneof(byte, token) });
const garbage = fc.string({ unit: fc.oneof(byte, token, token, length), maxLength: 30 });
const cuts = fc.array(fc.nat(), { maxLength: 60, size: 'max' });
const name = fc.constantFrom(['SET'], ['set'], ['PfCount'], ['XGROUP', 'CREATE'], ['MULTI']);
const writes = fc.array(fc.tuple(name, fc.array(bytes, { maxLength: 5 }))).map((all) => all.map(([first, rest]) => encode([...first, ...rest])).join(''));
const OWN_ERROR = /^(?:ended\n|(?:refused: )?The source )/;

/** The commands that a server would begin to run. It reads lengths, and does not check the line breaks after an argument. */
const commandsIn = (stream: string): string[][] => {
  const commands: string[][] = [];
  for (let rest = stream; rest !== '';) {
    const [head, count] = /^(?:\r\n)*\*(\d+)\r\n/.exec(rest) ?? [];
    if (head === undefined) throw new Error(`The replica gets something that is no command: ${JSON.stringify(rest)}`);
    const words: string[] = [];
    for (rest = rest.slice(head.length); words.length < Number(count) && rest !== '';) {
      const [line = '', size = 'none'] = /^\$(\d+)\r\n/.exec(rest) ?? [];
      expect(size).toMatch(/\d/);
      words.push(rest.slice(line.length, line.length + Number(size)));
      rest = rest.slice(line.length + Number(size) + 2);
    }
    commands.push(words);
  }
  return commands;
};

describe("the relay's parser of the replication stream", () => {
  it('passes writes on byte for byte, however the stream is split', () =>
    fc.assert(
      fc.property(writes, cuts, async (stream, at) => expect(await parse('pass_commands', stream, at)).toEqual({ out: stream, error: 'ended\n' })),
      RUNS,
    ));

  it('stops before any other command, and names it', () =>
    fc.assert(
      fc.property(
        writes,
        fc.constantFrom('ACL', 'XGROUP', 'HSETEX', 'EVAL'),
        fc.array(fc.oneof(bytes, fc.constant('k'.repeat(100)))),
        cuts,
        async (stream, other, rest, at) => {
          const error = expect.stringContaining(`refused: The source has sent the command ${other},`);
          expect(await parse('pass_commands', stream + encode([other, ...rest]) + stream, at)).toEqual({ out: stream, error });
        },
      ),
      RUNS,
    ));

  it('turns the HSETEX of HINCRBYFLOAT into an HSET of the same length, for a server without expiring fields', () =>
    fc.assert(
      fc.property(bytes, bytes, bytes, cuts, async (key, field, value, at) => {
        const stream = encode(['HSETEX', key, 'KEEPTTL', 'FIELDS', '1', field, value]) + encode(['MULTI']);
        const { out } = await parse('pass_commands', stream, at);
        expect([out.length, commandsIn(out)]).toEqual([stream.length, [['HSET', key, field, value], ['MULTI']]]);
      }),
      RUNS,
    ));

  it('lets nothing but allowed commands out of a damaged stream, whatever lengths it declares', () =>
    fc.assert(
      fc.property(writes, fc.nat(), garbage, fc.nat(9), cuts, async (valid, place, damage, dropped, at) => {
        const where = place % (valid.length + 1);
        const stream = valid.slice(0, where) + damage + valid.slice(where + dropped);
        const { out, error } = await parse('pass_commands', stream, at);
        expect(error).toMatch(OWN_ERROR);
        for (const [first = '', second] of commandsIn(out)) expect(ALLOWED).toContain((/^xgroup$/i.test(first) ? `${first}|${second}` : first).toLowerCase());
        expect(await parse('pass_commands', stream)).toEqual({ out, error });
      }),
      RUNS,
    ));

  it('passes a snapshot on up to its end and no further, by its length or by its mark', () =>
    fc.assert(
      fc.property(bytes, fc.boolean(), fc.nat(39), writes, cuts, async (content, hasMark, partOfMark, after, at) => {
        const mark = '0123456789abcdef0123'.repeat(2);
        const data = `REDIS${mark.slice(0, partOfMark)}!${content}`;
        const snapshot = hasMark ? `\n$EOF:${mark}\r\n${data}${mark}` : `\n$${data.length}\r\n${data}`;
        expect(await parse('pass_snapshot', snapshot + after, at)).toEqual({ out: snapshot, error: '' });
      }),
      RUNS,
    ));

  it('admits no replica by garbage', () =>
    fc.assert(
      fc.property(garbage, cuts, async (stream, at) => expect((await parse('greet', stream + encode(['PSYNC', '?', '-1']), at)).out).toBe('')),
      RUNS,
    ));
});

type Reply = string | null | Reply[];
const { reply } = fc.letrec<{ reply: Reply }>((tie) => ({
  reply: fc.oneof({ maxDepth: 5 }, bytes, fc.constant(null), fc.array(tie('reply'), { maxLength: 4 })),
}));
const encodeReply = (value: Reply): string =>
  value === null ? '$-1\r\n' : Array.isArray(value) ? `*${value.length}\r\n${value.map(encodeReply).join('')}` : bulk(value);

describe("the parser of the source's replies", () => {
  it('reads any reply, however it is split', () =>
    fc.assert(
      fc.property(reply, cuts, async (value, at) => expect(JSON.parse((await parse('reply', encodeReply(value), at)).out)).toEqual(value)),
      RUNS,
    ));

  it('refuses a line without an end, and lists that are nested without one', async () => {
    expect((await parse('reply', '+'.repeat(70_000))).error).toContain('does not speak the Redis protocol');
    expect((await parse('reply', '*1\r\n'.repeat(500_000))).error).toContain('nested too deeply');
  });

  it('gives JSON or an error of its own for garbage, and takes no memory for what is only declared', () =>
    fc.assert(
      fc.property(garbage, cuts, async (stream, at) => {
        const { out, error } = await parse('reply', stream, at);
        if (error === '') expect(() => void JSON.parse(out)).not.toThrow();
        else expect(error).toMatch(OWN_ERROR);
      }),
      { ...RUNS, examples: [['*30000000\r\n', []]] },
    ));
});
