import { describe, expect, it } from '@jest/globals';
import { addExtensions, dropExtensions, endTransactions, renameRoles, statementsOf } from './fixes.js';

describe('the statements of a fix', () => {
  it('are whole and within the recorded length, however many objects there are', () => {
    const fix = statementsOf([['Run:', Array.from({ length: 500 }, (_, at) => `ALTER TABLE t${at} SET LOGGED;`)]]);
    expect(fix).toMatch(/^Run:( ALTER TABLE t\d+ SET LOGGED;)+ Validate again for the rest\.$/);
    expect(fix.length).toBeLessThan(1_600);
  });

  it('name the extensions that can be added, with their packages', () => {
    expect(addExtensions(['pg_partman 5.2.4 (not installed)', 'pg_repack 1.5.2 (only for superusers)', 'hll 9 (the cluster has 2)'], '17')).toBe(
      'Add them to the cluster first: ./holdfast clusters extensions add CLUSTER pg_partman pg_repack --allow-superuser. ' +
        'Its nodes need postgresql-17-partman, postgresql-17-repack. ',
    );
    expect(addExtensions(['timescaledb 2.19.3 (not installed)'], '17')).toBe('');
  });

  it('name only the databases that need them', () => {
    const databases = [
      { name: 'a', lists: { extensions: ['citext 1.6'] } },
      { name: 'B', lists: { extensions: ['citext 1.6', 'x-y 1.0'] } },
    ];
    expect(dropExtensions(databases, ['x-y 1.0 (not installed)'])).toMatch(/them\. In database "B": DROP EXTENSION "x-y";$/);
  });

  it.each(['"a\tb"', 'a; DROP TABLE b', 'a \\echo b', `E'\\'' \\echo b '`, '/* " */ \\echo b "'])('leave out one for the name %j from the source', (name) => {
    const fix = statementsOf([['Run:', [`ALTER TABLE ${name} SET LOGGED;`, 'ALTER TABLE s."a;\\b" SET LOGGED;']]]);
    expect(fix).toBe('Run: ALTER TABLE s."a;\\b" SET LOGGED; Statements that are not safe to paste are left out.');
  });

  it('leave out those of a database whose name would be recorded as another', () => {
    expect(statementsOf([['In database "a\tb":', ['DROP EXTENSION "c";']]])).toBe('Statements that are not safe to paste are left out.');
  });

  it('quote names, and skip roles that cannot be renamed', () => {
    expect(renameRoles(['pg_monitor', 'a"b'])).toMatch(/^Renaming stops [^:]*: ALTER ROLE "a""b" RENAME TO "old_a""b";$/);
  });

  it('do not decide a prepared transaction', () => {
    const fix = endTransactions([
      { gid: "it's", database: 'shop' },
      { pid: 7, user: 'shop', since: '' },
    ]);
    expect(fix).toMatch(/: SELECT pg_terminate_backend\(7\); Let the transaction manager [^;]*$/);
  });
});
