type Word = string | Buffer;
export type Ask = (...command: readonly Word[]) => Promise<unknown>;

const commands = (text: string): Word[][] => text.split(/[;\n]/).flatMap((line) => (line.trim() === '' ? [] : [line.trim().split(' ')]));

/** Not valid as UTF-8, and with the protocol's own delimiters. */
const BYTES = Buffer.from([0xff, 0, 13, 10, 0x2a, 0x31, 13, 10, 0x80]);
const FAR = '4102444800';

/** Its function returns one byte that is not valid as UTF-8. */
export const LATIN1_LIBRARY = Buffer.from(
  "#!lua name=latin\nredis.register_function{function_name='accent', callback=function() return ('\xe9'):byte() end, flags={'no-writes'}}",
  'latin1',
);

/** Every command of Redis 7.0 with which an application makes a primary send something. Starts by emptying the server. */
const COMMON: readonly Word[][] = [
  ...commands(`
    FLUSHALL; FUNCTION FLUSH; SELECT 5; SET gone 1; FLUSHDB ASYNC; SET swapped 1; SWAPDB 5 15; SELECT 0
    PFADD hll a b; PFCOUNT hll; PFADD hll2 c; PFCOUNT hll hll2; PFMERGE hll3 hll hll2; PUBLISH news hello; SPUBLISH news hello
    SET s 1; SET s 2 GET; SET ttl 1 EX 9999; SET ttl 2 KEEPTTL; SETNX nx 1; SETEX ex 9999 1; PSETEX px 9999000 1; GETSET s 3; MSET m1 1 m2 2; MSETNX m3 3 m4 4
    APPEND s 0; SETRANGE s 1 5; INCR s; DECR s; INCRBY s 4; DECRBY s 2; INCRBYFLOAT s 0.1; GETEX m1 EX 9999; GETEX m1 PERSIST; GETDEL m2; SET brief 1 PX 1
    SETBIT bits 7 1; BITOP NOT bits2 bits; BITFIELD bits INCRBY u8 8 3; DEL m3; UNLINK m4; RENAME nx nx2; RENAMENX nx2 nx3; COPY s copied DB 2; MOVE nx3 4
    EXPIRE s 9999; PEXPIRE s 9999000; EXPIREAT s ${FAR}; PEXPIREAT s ${FAR}000; PERSIST ex; EXPIRE px -1
    RPUSH l 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16; LPUSH l 0; LPUSHX l 0; RPUSHX l 17; LINSERT l BEFORE 5 4; LSET l 0 9; LREM l 1 4; LTRIM l 0 99; LPOP l; RPOP l
    BLPOP l 1; BRPOP l 1; LMPOP 1 l LEFT COUNT 2; BLMPOP 1 1 l RIGHT; LMOVE l l2 LEFT RIGHT; BLMOVE l l2 LEFT RIGHT 1; RPOPLPUSH l l2; BRPOPLPUSH l l2 1
    SORT l STORE sorted
    SADD set a b c d e f g; SADD set2 a 1; SREM set b; SMOVE set set2 c; SINTERSTORE set3 set set2; SUNIONSTORE set4 set set2; SDIFFSTORE set5 set set2
    SPOP set; SPOP set 2
    HSET h a 1 b 2; HMSET h c 3; HSETNX h d 4; HINCRBY h a 2; HINCRBYFLOAT h b 0.25; HDEL h c
    ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i 10 j 11 k 12 l 1e100 m; ZINCRBY z 0.1 a; ZREM z b; ZUNIONSTORE z2 1 z; ZINTERSTORE z3 2 z z2; ZDIFFSTORE z4 1 z
    ZRANGESTORE z5 z 0 1; ZPOPMIN z; ZPOPMAX z; BZPOPMIN z 1; BZPOPMAX z 1; ZMPOP 1 z MIN; BZMPOP 1 1 z MAX; ZREMRANGEBYRANK z 0 0; ZREMRANGEBYSCORE z 6 6
    ZADD lex 0 a 0 b; ZREMRANGEBYLEX lex [a [a
    GEOADD geo 13.4 52.5 berlin; GEORADIUS geo 13 52 500 km STORE geo2; GEORADIUSBYMEMBER geo berlin 5 km STORE geo3
    GEOSEARCHSTORE geo4 geo FROMMEMBER berlin BYRADIUS 5 km
    XADD x 1-1 a 1; XADD x 2-1 a 2; XADD x MAXLEN ~ 100 * a 3; XADD x * a 4; XADD x * a 5; XGROUP CREATE x g 0; XGROUP CREATE none g $ MKSTREAM
    XGROUP CREATECONSUMER x g idle; XREADGROUP GROUP g one COUNT 4 STREAMS x >; XREADGROUP GROUP g two NOACK STREAMS x >; XACK x g 1-1; XCLAIM x g two 0 2-1
    XDEL x 2-1; XAUTOCLAIM x g three 0 0 COUNT 2; XGROUP DELCONSUMER x g idle; XGROUP CREATE x old 0; XGROUP SETID x old 1-1; XGROUP DESTROY x old
    XTRIM x MINID 2; XSETID none 7-7
    MULTI; INCR counted; PFADD hll z; PFCOUNT hll; SELECT 1; INCR counted; SELECT 0; EXEC`),
  ['SET', '', ''],
  ['SET', BYTES, BYTES],
  ['HSET', Buffer.concat([BYTES, BYTES]), BYTES, BYTES],
  ['SET', 'k'.repeat(70_000), 'v'.repeat(600_000)],
  ['EVAL', "redis.call('PFADD', KEYS[1], 'y') redis.call('SET', KEYS[2], redis.call('PFCOUNT', KEYS[1]))", '2', 'hll', 'scripted'],
  ['FUNCTION', 'LOAD', "#!lua name=old\nredis.register_function('old', function() end)"],
  ['FUNCTION', 'DELETE', 'old'],
  ['FUNCTION', 'LOAD', "#!lua name=jobs\nredis.register_function('add', function(keys) redis.call('INCR', keys[1]) return redis.call('INCR', keys[1]) end)"],
  ['FUNCTION', 'LOAD', LATIN1_LIBRARY],
  ['FCALL', 'add', '1', 'called'],
  // Last, so that it can be left out: an older version cannot read the payload of a newer one.
  ['EVAL', "return redis.call('RESTORE', KEYS[2], '0', redis.call('DUMP', KEYS[1]))", '2', 's', 'restored'],
];

/** Commands that not every version has. */
const NEWER: readonly Word[][] = commands(`
  HSET cart a 1 b 2 c 3 d 4 e 5 f 6; HEXPIRE cart 9999 FIELDS 1 a; HPEXPIRE cart 9999000 FIELDS 1 b; HEXPIREAT cart ${FAR} FIELDS 1 c
  HPEXPIREAT cart ${FAR}000 FIELDS 1 d; HPERSIST cart FIELDS 1 d; HGETEX cart EX 9999 FIELDS 1 e; HSETEX cart EX 9999 FIELDS 1 g 7
  HGETDEL cart FIELDS 1 f; HINCRBY cart a 1; SET lock mine; DELIFEQ lock mine; MSETEX 1 several 1 EX 9999; VADD vectors VALUES 2 1 2 point`);

const nameOf = ([name, second]: readonly Word[]): string =>
  String(['XGROUP', 'FUNCTION'].includes(String(name)) ? `${String(name)}|${String(second)}` : name).toLowerCase();

/**
 * Replaces the server's data by running each write that is among `known`, on one connection.
 *
 * @param known names as COMMAND LIST gives them
 * @returns the names of the commands that were run
 */
export const writeEverything = async (ask: Ask, known: readonly string[], { canRestore = true } = {}): Promise<string[]> => {
  const chosen = [...(canRestore ? COMMON : COMMON.slice(0, -1)), ...NEWER.filter((command) => known.includes(nameOf(command)))];
  for (const command of chosen) {
    await ask(...command).catch((cause: unknown) => Promise.reject(new Error(`${nameOf(command)} has failed: ${String(cause)}`, { cause })));
  }
  return chosen.map(nameOf);
};
