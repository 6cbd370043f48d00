import * as fc from 'fast-check';
import { mayHoldPassword, readConnectionUrl, readHostAndPort, readS3Location, splitList, splitLists } from './index.js';

describe('a list', () => {
  it('is read back with any separator', async () => {
    const entries = fc.array(fc.oneof(fc.ipV4(), fc.ipV6()));
    const separators = fc.constantFrom(',', ', ', ';', ' ', '\r\n');
    await fc.assert(fc.property(entries, separators, (list, separator) => expect(splitList(list.join(separator))).toEqual(list)));
  });

  it('does not become empty through a blank entry', () => expect(splitLists(['a,b,', '', ' , '])).toEqual(['a', 'b', '', ' , ']));
});

describe('a host', () => {
  it.each([
    [' db.example.org ', { host: 'db.example.org' }],
    ['db.example.org:7436', { host: 'db.example.org', port: 7436 }],
    ['10.0.0.5:7436', { host: '10.0.0.5', port: 7436 }],
    ['2001:db8::1', { host: '2001:db8::1' }],
    ['[2001:db8::1]:7436', { host: '2001:db8::1', port: 7436 }],
  ])('%j is separated from its port', (text, value) => expect(readHostAndPort(text)).toEqual({ value }));

  it.each([
    ['a,b', 'Several hosts'],
    ['db:70000', '1 to 65535'],
    ['10.0.0.5:1:2', 'Expected a DNS name'],
    ['me:secret@db', 'Expected a DNS name'],
  ])('%j is refused', (text, cause) => expect(readHostAndPort(text).problem).toContain(cause));
});

describe('the URL of a database', () => {
  it.each([
    [
      'postgres://user:p%40ss@host:5432/db?sslmode=require',
      { protocol: 'postgresql', user: 'user', password: 'p@ss', port: 5432, database: 'db', tls: 'require' },
    ],
    ['"postgresql+psycopg://u:p@s:s@host/?application_name=x"', { protocol: 'postgresql', user: 'u', password: 'p@s:s' }],
    ['jdbc:postgresql://host/db?user=u&password=p&sslmode=prefer', { protocol: 'postgresql', user: 'u', password: 'p', database: 'db', tls: 'unclear' }],
    ['MySQL://host?ssl-mode=VERIFY_IDENTITY&ssl-ca=ca.pem', { protocol: 'mysql', tls: 'verify-full', namesAuthority: true }],
    ['redis://:p@host/0', { protocol: 'redis', password: 'p', tls: 'disable' }],
    ['export DATABASE_URL="mysql://u:p@host"', { protocol: 'mysql', user: 'u', password: 'p' }],
    ['rediss://host/3', { protocol: 'redis', database: '3', tls: 'verify-full' }],
  ])('%s is read', (text, parts) => expect(readConnectionUrl(text)).toEqual({ value: { host: 'host', namesAuthority: false, ...parts } }));

  it.each([
    ['postgres://u:12/secret@host/db', '%2F'],
    ['postgres://u:secret%@host/db', '%25'],
    ['postgres://u:secret@a,b/db', 'Several hosts'],
    ['postgres://u:secret@host/db?port=1', 'in its query'],
    ['postgres://u:secret@host/db?sslcert=me.pem', 'client certificate'],
    ['jdbc:mysql://host/db;user=u;password=secret', 'in its path'],
    ['postgres://u@host/db&password=secret', 'in its path'],
    ['mongodb://u:secret@host/db', 'begins with postgres://'],
    ['u:secret@host', 'Expected one URL'],
  ])('%s is refused without repeating the password', (text, cause) => {
    expect(readConnectionUrl(text).problem).toContain(cause);
    expect(readConnectionUrl(text).problem).not.toContain('secret');
  });

  it('gives back every user, password and database that was encoded', async () => {
    const part = fc.string({ unit: 'grapheme', minLength: 1, maxLength: 10 });
    await fc.assert(
      fc.property(fc.record({ user: part, password: part, database: part.filter((name) => !name.endsWith('/')) }), (parts) => {
        const [user, password, database] = [parts.user, parts.password, parts.database].map(encodeURIComponent);
        expect(readConnectionUrl(`mysql://${user}:${password}@[::1]:3307/${database}`).value).toMatchObject({ ...parts, host: '::1', port: 3307 });
      }),
    );
  });

  it('is known to hold a password', () => {
    const texts = ['redis://:p@h', 'mysql://h/?password=p', 'postgres://u:1/2@h', 'postgres://u@h:5432/db', 'postgres://h:5432', 'h:5432'];
    expect(texts.map(mayHoldPassword)).toEqual([true, true, true, false, false, false]);
    expect(['rediss://p@h', 'redis://h:6379'].map(mayHoldPassword)).toEqual([true, false]);
  });
});

describe('a location in S3', () => {
  it.each([
    [' S3://shop/a/b', {}],
    ['https://shop.s3.amazonaws.com/a/b/', {}],
    ['https://shop.s3.eu-central-1.amazonaws.com/a/b', { region: 'eu-central-1' }],
    ['https://s3-us-west-2.amazonaws.com/shop/a/b', { region: 'us-west-2' }],
    ['https://shop.fra1.digitaloceanspaces.com/a/b', { endpoint: 'https://fra1.digitaloceanspaces.com', region: 'fra1', pathStyle: false }],
    ['https://shop.s3.cn-north-1.amazonaws.com.cn/a/b', { endpoint: 'https://s3.cn-north-1.amazonaws.com.cn', region: 'cn-north-1', pathStyle: false }],
    ['https://shop.s3-fips.us-east-1.amazonaws.com/a/b', { endpoint: 'https://s3-fips.us-east-1.amazonaws.com', region: 'us-east-1', pathStyle: false }],
    ['https://s3.example.org/shop/a/b', { endpoint: 'https://s3.example.org' }],
    ['http://[::1]:9000/shop/a/b', { endpoint: 'http://[::1]:9000' }],
  ])('%s is read', (text, rest) => expect(readS3Location(text)).toEqual({ value: { url: 's3://shop/a/b', ...rest } }));

  it.each([
    ['shop/a', 's3://bucket/prefix'],
    ['ftp://host/shop', 's3://bucket/prefix'],
    ['https://s3.example.org/', 'no bucket'],
    ['https://key:secret@s3.example.org/shop', 'login or a query'],
    ['https://s3.console.aws.amazon.com/s3/buckets/shop', 'Copy S3 URI'],
  ])('%s is refused', (text, cause) => expect(readS3Location(text).problem).toContain(cause));
});
